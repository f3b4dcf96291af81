import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import org.apache.avro.AvroRuntimeException;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.io.BinaryDecoder;
import org.apache.avro.io.DecoderFactory;
import org.apache.avro.io.Encoder;
import org.apache.avro.io.EncoderFactory;
import org.apache.avro.util.internal.Accessor;

/** Java's Avro as the reference for crates/base/avro/src/java_test.rs. It answers each line of JSON with one. */
public class Reference {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final int VALUES_PER_PAIR = 3;

    private Schema writer;

    private record Parsed(Schema schema, String canonical, boolean hasValidDefaults) {}

    public static void main(String[] arguments) throws IOException {
        var reference = new Reference();
        var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            JsonNode request = JSON.readTree(line);
            JsonNode response = request.has("decode") ? reference.decode(request.get("decode").binaryValue()) : reference.judge(request);
            System.out.write(JSON.writeValueAsBytes(response));
            System.out.println();
        }
    }

    private JsonNode judge(JsonNode request) throws IOException {
        ObjectNode response = JSON.createObjectNode();
        Schema reader = describe(request.get("reader"), response.putObject("reader"));
        writer = describe(request.get("writer"), response.putObject("writer"));
        if (reader == null || writer == null) {
            return response;
        }
        response.put("backward", isCompatible(reader, writer));
        response.put("forward", isCompatible(writer, reader));
        ArrayNode values = response.putArray("values");
        var random = new Random(request.get("seed").asLong());
        for (int index = 0; index < VALUES_PER_PAIR; index++) {
            var generator = new Values(random);
            Object value;
            try {
                value = generator.generate(writer, 0);
            } catch (Values.Endless endless) {
                continue;
            }
            byte[] bytes = encode(value, false);
            // Java cannot read its own value if any record of the schema contains itself.
            if (decode(bytes).has("error")) {
                continue;
            }
            ObjectNode sample = values.addObject();
            sample.put("bytes", bytes);
            sample.put("blocks", encode(value, true));
            sample.put("json", Values.toJson(writer, value).toString());
            sample.put("ambiguous", generator.isAmbiguous);
            if (index == 0 && !generator.isAmbiguous && response.at("/writer/valid_defaults").asBoolean() && writer.getType() == Schema.Type.RECORD) {
                addDefaults((GenericRecord) value, sample);
            }
        }
        return response;
    }

    /** The same record with its defaults, and its JSON without these fields. */
    private void addDefaults(GenericRecord record, ObjectNode sample) throws IOException {
        var json = (ObjectNode) Values.toJson(writer, record);
        for (Schema.Field field : writer.getFields()) {
            if (!field.hasDefaultValue() || !fitsFirstBranches(field.schema(), Accessor.defaultValue(field))) {
                continue;
            }
            try {
                record.put(field.pos(), Values.DATA.getDefaultValue(field));
                json.remove(field.name());
            } catch (RuntimeException unusable) {
                // The parser also accepts an unknown symbol as a default.
                return;
            }
        }
        if (json.size() < writer.getFields().size()) {
            sample.put("json_without_defaults", json.toString());
            sample.put("bytes_with_defaults", encode(record, false));
        }
    }

    /** For a default of a later branch, Java deviates from the specification: it takes 0.25 for an int. */
    private static boolean fitsFirstBranches(Schema schema, JsonNode value) {
        Schema first = schema.isUnion() ? schema.getTypes().get(0) : schema;
        if (!first.isValidDefault(value)) {
            return false;
        }
        // Java pads or cuts a default of the wrong size, and replaces characters that are no bytes.
        if (first.getType() == Schema.Type.FIXED || first.getType() == Schema.Type.BYTES) {
            boolean hasSize = first.getType() == Schema.Type.BYTES || value.asText().length() == first.getFixedSize();
            return hasSize && value.asText().chars().allMatch(character -> character < 256);
        }
        return first.getType() != Schema.Type.RECORD || first.getFields().stream().allMatch(field ->
            fitsFirstBranches(field.schema(), value.has(field.name()) ? value.get(field.name()) : Accessor.defaultValue(field)));
    }

    private static Schema describe(JsonNode source, ObjectNode description) {
        Parsed parsed = parse(source);
        if (parsed == null) {
            return null;
        }
        description.put("canonical", parsed.canonical);
        description.put("valid_defaults", parsed.hasValidDefaults);
        return parsed.schema;
    }

    @SuppressWarnings("deprecation")
    private static Parsed parse(JsonNode source) {
        try {
            var parser = new Schema.Parser().setValidateDefaults(false);
            Schema.setValidateDefaults(false);
            List<Schema> references = new ArrayList<>();
            for (JsonNode reference : source.get("references")) {
                references.add(parser.parse(reference.asText()));
            }
            Schema schema = parser.parse(source.get("text").asText());
            return new Parsed(schema, schema.toString(references, false), parser.getTypes().values().stream().allMatch(Reference::hasValidDefaults));
        } catch (RuntimeException | StackOverflowError refusal) {
            return null;
        }
    }

    /** The parser's own check refuses valid defaults of types whose definition is not complete yet. */
    private static boolean hasValidDefaults(Schema type) {
        try {
            return type.getType() != Schema.Type.RECORD || type.getFields().stream().allMatch(field ->
                !field.hasDefaultValue() || field.schema().isValidDefault(Accessor.defaultValue(field)));
        } catch (StackOverflowError endless) {
            return false;
        }
    }

    /** Java throws if an alias is ambiguous. A registry refuses such a schema. */
    private static boolean isCompatible(Schema reader, Schema writer) {
        try {
            var verdict = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getType();
            return verdict == SchemaCompatibility.SchemaCompatibilityType.COMPATIBLE;
        } catch (AvroRuntimeException refusal) {
            return false;
        }
    }

    private byte[] encode(Object value, boolean hasBlockSizes) throws IOException {
        var bytes = new ByteArrayOutputStream();
        var factory = new EncoderFactory().configureBlockSize(64);
        Encoder encoder = hasBlockSizes ? factory.blockingBinaryEncoder(bytes, null) : factory.binaryEncoder(bytes, null);
        new GenericDatumWriter<>(writer, Values.DATA).write(value, encoder);
        encoder.flush();
        return bytes.toByteArray();
    }

    /** Decodes with the writer's schema of the last pair. */
    private JsonNode decode(byte[] bytes) {
        ObjectNode response = JSON.createObjectNode();
        try {
            BinaryDecoder decoder = DecoderFactory.get().binaryDecoder(bytes, null);
            Object value = new GenericDatumReader<>(writer, writer, Values.DATA).read(null, decoder);
            response.put("json", decoder.isEnd() ? Values.toJson(writer, value).toString() : null);
        } catch (IOException | RuntimeException | StackOverflowError refusal) {
            response.put("error", refusal.toString());
        }
        return response;
    }
}
