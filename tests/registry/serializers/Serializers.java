import com.google.protobuf.Timestamp;
import io.confluent.kafka.schemaregistry.client.CachedSchemaRegistryClient;
import io.confluent.kafka.schemaregistry.client.rest.RestService;
import io.confluent.kafka.schemaregistry.client.rest.entities.SchemaReference;
import io.confluent.kafka.schemaregistry.client.rest.entities.requests.RegisterSchemaRequest;
import io.confluent.kafka.serializers.KafkaAvroDeserializer;
import io.confluent.kafka.serializers.KafkaAvroSerializer;
import io.confluent.kafka.serializers.json.KafkaJsonSchemaDeserializer;
import io.confluent.kafka.serializers.json.KafkaJsonSchemaSerializer;
import io.confluent.kafka.serializers.protobuf.KafkaProtobufDeserializer;
import io.confluent.kafka.serializers.protobuf.KafkaProtobufSerializer;
import io.confluent.kafka.serializers.subject.RecordNameStrategy;
import io.confluent.kafka.serializers.subject.TopicNameStrategy;
import io.confluent.kafka.serializers.subject.TopicRecordNameStrategy;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import shop.ItemOuterClass;
import shop.OrderOuterClass;

/**
 * Confluent's serializers with generated classes and references: each format with each naming strategy, with and without automatic
 * registration. Every topic validates fully. The team `shop` registers, and `producer` and `consumer` have only rules for topics.
 *
 * The arguments are the binary, the addresses of gRPC, Kafka and the registry, and the directory with the three keys.
 */
public class Serializers {
    private static String binary, bootstrap, kafka, registry;
    private static Path keys;

    /** `reference` is how the schema of the order names that of the item. */
    record Format(String type, Class<?> serializer, Class<?> deserializer, Map<String, Object> settings, Object order,
            String orderSchema, String reference, String itemSubject, String itemSchema) {}

    record Cell(Format format, Class<?> strategy, String topic) {
        String subject() {
            if (strategy == TopicNameStrategy.class) {
                return topic + "-value";
            }
            return strategy == RecordNameStrategy.class ? "shop.Order" : topic + "-shop.Order";
        }
    }

    public static void main(String[] arguments) throws Exception {
        binary = arguments[0];
        bootstrap = arguments[1];
        kafka = arguments[2];
        registry = arguments[3];
        keys = Path.of(arguments[4]);
        int passed = 0, failed = 0;
        for (Format format : formats()) {
            for (Class<?> strategy : List.of(TopicNameStrategy.class, RecordNameStrategy.class, TopicRecordNameStrategy.class)) {
                for (boolean isAutomatic : List.of(true, false)) {
                    String name = format.type + " " + strategy.getSimpleName() + " auto.register.schemas=" + isAutomatic;
                    try {
                        test(new Cell(format, strategy, "shop.orders" + (passed + failed)), isAutomatic);
                        System.out.println(name + ": passed");
                        passed++;
                    } catch (Exception | AssertionError error) {
                        System.out.println(name + ": FAILED");
                        error.printStackTrace();
                        failed++;
                    }
                }
            }
        }
        System.out.println(passed + " passed, " + failed + " failed");
        System.exit(failed == 0 ? 0 : 1);
    }

    private static List<Format> formats() throws Exception {
        var avro = new shop.Order(7L, List.of(new shop.Item("rope")), new shop.Item("flag"));
        var item = ItemOuterClass.Item.newBuilder().setName("rope").putLabels("colour", "red");
        var protobuf = OrderOuterClass.Order.newBuilder().setId(7).addItems(item).setNote("").setCard("1234")
                .setPlacedAt(Timestamp.newBuilder().setSeconds(1)).build();
        return List.of(
                new Format("AVRO", KafkaAvroSerializer.class, KafkaAvroDeserializer.class, Map.of("specific.avro.reader", true), avro,
                        read("order.avsc"), "shop.Item", "shop.Item", read("item.avsc")),
                new Format("PROTOBUF", KafkaProtobufSerializer.class, KafkaProtobufDeserializer.class,
                        Map.of("specific.protobuf.value.type", OrderOuterClass.Order.class), protobuf,
                        read("shop/order.proto"), "shop/item.proto", "shop/item.proto", read("shop/item.proto")),
                new Format("JSON", KafkaJsonSchemaSerializer.class, KafkaJsonSchemaDeserializer.class,
                        Map.of("json.value.type", JsonOrder.class, "json.fail.invalid.schema", true),
                        new JsonOrder(7, List.of(new JsonOrder.Item("rope"))),
                        JsonOrder.SCHEMA, "item.json", "shop/item.json", JsonOrder.ITEM_SCHEMA));
    }

    private static void test(Cell cell, boolean isAutomatic) throws Exception {
        Format format = cell.format;
        if (isAutomatic) {
            // The serializer registers everything, except for the references of a JSON Schema.
            withTopic(new Cell(format, cell.strategy, cell.topic + ".new"), first -> {
                if (format.type.equals("JSON")) {
                    register(format.itemSubject, format.type, format.itemSchema, List.of());
                }
                exchange(first, "shop", true);
            });
        }
        withTopic(cell, same -> {
            register(format.itemSubject, format.type, format.itemSchema, List.of());
            register(cell.subject(), format.type, format.orderSchema, List.of(new SchemaReference(format.reference, format.itemSubject, 1)));
            exchange(cell, "producer", isAutomatic);
        });
    }

    interface Step {
        void run(Cell cell) throws Exception;
    }

    /** Leaves no topic and no subject behind, so that no step has the rights or the schemas of another. */
    private static void withTopic(Cell cell, Step step) throws Exception {
        flotilla("topic", "create", cell.topic, "--partitions", "1", "--config", "value_validation=full");
        try {
            if (cell.strategy != TopicNameStrategy.class) {
                String subjects = cell.strategy == RecordNameStrategy.class ? "shop.Order" : cell.topic + "-*";
                flotilla("topic", "alter", cell.topic, "--config", "value_subjects=" + subjects);
            }
            step.run(cell);
        } finally {
            flotilla("topic", "delete", cell.topic, "--yes");
            var client = new CachedSchemaRegistryClient(registry, 10, settings("shop"));
            var present = client.getAllSubjects();
            for (String subject : List.of(cell.subject(), cell.format.itemSubject)) {
                if (present.contains(subject)) {
                    client.deleteSubject(subject);
                    client.deleteSubject(subject, true);
                }
            }
        }
    }

    /** Sends the text as it is, as a pipeline with curl does. */
    private static void register(String subject, String type, String text, List<SchemaReference> references) throws Exception {
        var service = new RestService(registry);
        service.configure(settings("shop"));
        var request = new RegisterSchemaRequest();
        request.setSchemaType(type);
        request.setSchema(text);
        request.setReferences(references);
        service.registerSchema(request, subject, false);
    }

    private static void exchange(Cell cell, String writer, boolean isAutomatic) throws Exception {
        Format format = cell.format;
        var sending = settings(writer);
        sending.putAll(format.settings);
        sending.putAll(Map.of("key.serializer", StringSerializer.class, "value.serializer", format.serializer,
                "value.subject.name.strategy", cell.strategy, "auto.register.schemas", isAutomatic));
        try (var producer = new KafkaProducer<String, Object>(sending)) {
            producer.send(new ProducerRecord<>(cell.topic, format.order)).get();
        }
        expect(new CachedSchemaRegistryClient(registry, 10, settings("shop")).getAllVersions(cell.subject()), List.of(1));

        var reading = settings("consumer");
        reading.putAll(format.settings);
        reading.putAll(Map.of("key.deserializer", StringDeserializer.class, "value.deserializer", format.deserializer,
                "value.subject.name.strategy", cell.strategy, "auto.offset.reset", "earliest"));
        try (var consumer = new KafkaConsumer<String, Object>(reading)) {
            consumer.assign(List.of(new TopicPartition(cell.topic, 0)));
            expect(consumer.poll(Duration.ofSeconds(30)).iterator().next().value(), format.order);
        }
        String decoded = flotilla("consume", cell.topic, "--decode", "--count", "1", "--from", "start");
        expect(decoded.contains("\"name\":\"rope\""), true);
    }

    private static Map<String, Object> settings(String user) throws Exception {
        String key = Files.readString(keys.resolve(user)).trim();
        String login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"%s\" password=\"%s\";";
        return new HashMap<>(Map.of("bootstrap.servers", kafka, "security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN",
                "sasl.jaas.config", login.formatted(user, key), "schema.registry.url", registry,
                "basic.auth.credentials.source", "USER_INFO", "basic.auth.user.info", user + ":" + key));
    }

    /** Runs a command as the team, and returns its output. */
    private static String flotilla(String... words) throws Exception {
        var command = new ArrayList<>(List.of(binary, "--bootstrap", bootstrap, "--token-file", keys.resolve("shop").toString()));
        command.addAll(List.of(words));
        Process process = new ProcessBuilder(command).redirectErrorStream(true).start();
        String output = new String(process.getInputStream().readAllBytes());
        if (process.waitFor() != 0) {
            throw new AssertionError(String.join(" ", words) + ": " + output);
        }
        return output;
    }

    private static String read(String file) throws Exception {
        return Files.readString(Path.of(file));
    }

    private static void expect(Object found, Object expected) {
        if (!expected.equals(found)) {
            throw new AssertionError("expected " + expected + ", got " + found);
        }
    }
}
