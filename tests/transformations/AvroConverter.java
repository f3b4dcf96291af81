import io.apicurio.registry.utils.converter.avro.AvroData;
import io.apicurio.registry.utils.converter.avro.AvroDataConfig;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.util.HexFormat;
import java.util.Map;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.EncoderFactory;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.data.SchemaBuilder;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.storage.Converter;

/** Writes the Avro schema of a value, and its body in hexadecimal digits. Apicurio's AvroData is a port of Confluent's. */
public final class AvroConverter implements Converter {
    private AvroData data;

    @Override
    public void configure(Map<String, ?> options, boolean isKey) {
        data = new AvroData(new AvroDataConfig(options));
    }

    @Override
    public byte[] fromConnectData(String topic, Schema schema, Object value) {
        if (value == null) {
            return null;
        }
        org.apache.avro.Schema avro = data.fromConnectSchema(schema);
        ByteArrayOutputStream body = new ByteArrayOutputStream();
        try {
            // A record has the bytes of its only field. AvroData needs further libraries for any other outermost type.
            Schema outer = SchemaBuilder.struct().name("Outer").field("value", schema).build();
            Object datum = data.fromConnectData(outer, new Struct(outer).put("value", value));
            new GenericDatumWriter<>(data.fromConnectSchema(outer)).write(datum, EncoderFactory.get().directBinaryEncoder(body, null));
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
        return (avro + ",\"payload\":" + HexFormat.of().formatHex(body.toByteArray())).getBytes(StandardCharsets.UTF_8);
    }

    @Override
    public SchemaAndValue toConnectData(String topic, byte[] value) {
        throw new UnsupportedOperationException("the chains only write");
    }
}
