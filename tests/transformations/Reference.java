import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.StringJoiner;
import java.util.function.UnaryOperator;
import org.apache.kafka.connect.header.Header;
import org.apache.kafka.connect.json.JsonConverter;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.storage.Converter;
import org.apache.kafka.connect.storage.SimpleHeaderConverter;
import org.apache.kafka.connect.transforms.Transformation;
import org.apache.kafka.connect.transforms.predicates.Predicate;

/** Runs the chains of chains.txt through the classes of Kafka Connect and Debezium, and writes records.tsv and results.tsv. */
public final class Reference {
    private static final List<String> PACKAGES = List.of("org.apache.kafka.connect.transforms.",
            "org.apache.kafka.connect.transforms.predicates.", "org.apache.kafka.connect.json.",
            "org.apache.kafka.connect.storage.", "org.apache.kafka.connect.converters.", "io.debezium.transforms.", "");
    private static final String PAYLOAD = ",\"payload\":";

    private Reference() {}

    public static void main(String[] arguments) throws IOException {
        Path directory = Path.of(arguments[0]);
        Files.write(directory.resolve("records.tsv"), inputs());
        List<String> results = new ArrayList<>();
        for (String block : Files.readString(directory.resolve("chains.txt")).split("\n\n")) {
            if (!block.startsWith("#")) {
                results.addAll(run(block.lines().toList()));
            }
        }
        Files.write(directory.resolve("results.tsv"), results);
    }

    /** The records as a connector passes them to its chain: with their schemas, and with NULL in place of defaults. */
    private static List<String> inputs() {
        List<String> lines = new ArrayList<>();
        Records.all().forEach((name, record) -> {
            JsonConverter converter = new JsonConverter();
            converter.configure(Map.of("schemas.enable", !name.startsWith("json"), "replace.null.with.default", false), false);
            lines.add(String.join("\t", name, record.topic(),
                    text(converter.fromConnectData(record.topic(), record.keySchema(), record.key())),
                    text(converter.fromConnectData(record.topic(), record.valueSchema(), record.value())),
                    Objects.toString(record.kafkaPartition(), "-"), Objects.toString(record.timestamp(), "-")));
        });
        return lines;
    }

    private static List<String> run(List<String> lines) {
        Map<String, String> properties = new HashMap<>();
        List<String> names = new ArrayList<>();
        for (String line : lines.subList(1, lines.size())) {
            String[] words = line.split(" ");
            if (words[0].equals("transforms")) {
                names.add(words[1]);
            }
            String prefix = words[0].endsWith("converter") ? words[0] : words[0] + "." + words[1];
            int classAt = words[0].endsWith("converter") ? 1 : 2;
            properties.put(prefix + ".type", words[classAt]);
            for (int place = classAt + 1; place < words.length; place++) {
                String[] option = words[place].split("=", 2);
                properties.put(prefix + "." + option[0], option[1]);
            }
        }
        List<UnaryOperator<SourceRecord>> steps = names.stream().map(name -> step(properties, name)).toList();
        Converter keys = converter(properties, "key.converter.");
        Converter values = converter(properties, "value.converter.");
        String[] title = lines.get(0).split(": ");
        List<String> results = new ArrayList<>(List.of(title[0]));
        String[] schemas = {"", ""};
        for (String name : title[1].split(" ")) {
            SourceRecord record = Objects.requireNonNull(Records.all().get(name), name);
            String result;
            try {
                for (UnaryOperator<SourceRecord> step : steps) {
                    record = record == null ? null : step.apply(record);
                }
                result = record == null ? "dropped" : written(record, keys, values, schemas);
            } catch (RuntimeException error) {
                result = "error";
            }
            results.add("\t" + name + "\t" + result);
        }
        return results;
    }

    private static UnaryOperator<SourceRecord> step(Map<String, String> properties, String name) {
        Map<String, String> options = options(properties, "transforms." + name + ".");
        Transformation<SourceRecord> transformation = create(options.remove("type"));
        String predicateName = options.remove("predicate");
        boolean isNegated = Boolean.parseBoolean(options.remove("negate"));
        transformation.configure(options);
        if (predicateName == null) {
            return transformation::apply;
        }
        Map<String, String> predicateOptions = options(properties, "predicates." + predicateName + ".");
        Predicate<SourceRecord> predicate = create(predicateOptions.remove("type"));
        predicate.configure(predicateOptions);
        return record -> predicate.test(record) != isNegated ? transformation.apply(record) : record;
    }

    private static Converter converter(Map<String, String> properties, String prefix) {
        Map<String, String> options = options(properties, prefix);
        Converter converter = create(Objects.requireNonNullElse(options.remove("type"), "JsonConverter"));
        converter.configure(options, prefix.startsWith("key"));
        return converter;
    }

    /** A schema that is the same as in the line before is left out. */
    private static String written(SourceRecord record, Converter keys, Converter values, String[] schemas) {
        String topic = record.topic();
        String[] parts = {
            text(keys.fromConnectData(topic, record.keySchema(), record.key())),
            text(values.fromConnectData(topic, record.valueSchema(), record.value())),
        };
        for (int side = 0; side < parts.length; side++) {
            int end = parts[side].indexOf(PAYLOAD);
            String schema = parts[side].substring(0, Math.max(end, 0));
            if (end > 0 && schema.equals(schemas[side]) && !schema.endsWith("null")) {
                parts[side] = "…" + parts[side].substring(end);
            }
            schemas[side] = schema;
        }
        StringJoiner line = new StringJoiner("\t").add(topic).add(parts[0]).add(parts[1]);
        for (Header header : record.headers()) {
            byte[] value = new SimpleHeaderConverter().fromConnectHeader(topic, header.key(), header.schema(), header.value());
            line.add(header.key() + "=" + text(value));
        }
        return line.toString();
    }

    private static String text(byte[] bytes) {
        return bytes == null ? "-" : new String(bytes, StandardCharsets.UTF_8).replace('\n', '¶').replace('\u001f', '¤');
    }

    private static Map<String, String> options(Map<String, String> properties, String prefix) {
        Map<String, String> options = new HashMap<>();
        properties.forEach((name, value) -> {
            if (name.startsWith(prefix)) {
                options.put(name.substring(prefix.length()), value);
            }
        });
        return options;
    }

    @SuppressWarnings("unchecked")
    private static <T> T create(String name) {
        for (String prefix : PACKAGES) {
            try {
                return (T) Class.forName(prefix + name).getConstructor().newInstance();
            } catch (ClassNotFoundException inAnotherPackage) {
                continue;
            } catch (ReflectiveOperationException error) {
                throw new IllegalStateException(error);
            }
        }
        throw new IllegalArgumentException("no class " + name);
    }
}
