import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.avro.AvroSchema;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.CachedSchemaRegistryClient;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.rest.exceptions.RestClientException;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericDatumReader;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericRecord;
import org.apache.flink.avro.shaded.org.apache.avro.io.DecoderFactory;

/** Confluent's client for Java. `run` describes the arguments. */
public class Client {
    private static final String SUBJECT = "java/orders";
    private static String[] arguments;

    public static void main(String[] given) throws Exception {
        arguments = given;
        AvroSchema order = new AvroSchema(Files.readString(Path.of("order.avsc")));
        int id = client().register(SUBJECT, order);
        expect(id, idOf("avro"));
        expect(client().getSchemaById(id), order);
        expect(client().getId(SUBJECT, order), id);
        expect(client().getLatestSchemaMetadata(SUBJECT).getSchema(), order.canonicalString());
        expect(client().getSchemas("java/", false, true), List.of(order));
        expect(decode("avro").get("customer").toString(), "Lovelace");
        expect(((GenericRecord) decode("parcels").get("order")).get("id"), 7L);

        AvroSchema other = new AvroSchema("\"string\"");
        expect(client().testCompatibility(SUBJECT, other), false);
        expect(client().testCompatibilityVerbose(SUBJECT, order), List.of());
        expectRefusal(409, () -> client().register(SUBJECT, other));
        expectRefusal(40403, () -> client().getId(SUBJECT, other));
        expect(client().updateCompatibility(SUBJECT, "NONE"), "NONE");
        expect(client().getCompatibility(SUBJECT), "NONE");
        client().register(SUBJECT, other);
        expect(client().getAllVersions(SUBJECT), List.of(1, 2));
        expect(client().deleteSubject(SUBJECT), List.of(1, 2));
        expectRefusal(40401, () -> client().getAllVersions(SUBJECT));

        expect(client().setMode("IMPORT", "java-imported"), "IMPORT");
        expect(client().register("java-imported", new AvroSchema("\"float\""), 4, 6000), 6000);
        expect(client().getAllVersions("java-imported"), List.of(4));
        System.out.println("Java: passed");
    }

    /** It has an empty cache. */
    private static CachedSchemaRegistryClient client() {
        var settings = Map.of("basic.auth.credentials.source", "USER_INFO", "basic.auth.user.info", "java:" + arguments[1]);
        return new CachedSchemaRegistryClient(arguments[0], 10, settings);
    }

    private static byte[] ofPython(String name) throws Exception {
        return Files.readAllBytes(Path.of(arguments[2], name));
    }

    private static int idOf(String name) throws Exception {
        return ByteBuffer.wrap(ofPython(name)).getInt(1);
    }

    private static GenericRecord decode(String name) throws Exception {
        byte[] payload = ofPython(name);
        var schema = (AvroSchema) client().getSchemaBySubjectAndId(name + "-value", idOf(name));
        var decoder = DecoderFactory.get().binaryDecoder(payload, 5, payload.length - 5, null);
        return new GenericDatumReader<GenericRecord>(schema.rawSchema()).read(null, decoder);
    }

    private static void expectRefusal(int number, Callable<?> call) throws Exception {
        try {
            throw new AssertionError("expected the error " + number + ", got " + call.call());
        } catch (RestClientException refusal) {
            expect(refusal.getErrorCode(), number);
        }
    }

    private static void expect(Object found, Object expected) {
        if (!expected.equals(found)) {
            throw new AssertionError("expected " + expected + ", got " + found);
        }
    }
}
