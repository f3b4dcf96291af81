import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Writes prepared values in turn at full speed, with the producer's default settings. */
class Payloads {
    /** The file has one value on each line, in hexadecimal digits. Returns the members of a JSON object. */
    static String produce(String addresses, String topic, Path file, int count) throws IOException {
        List<byte[]> values = Files.readAllLines(file).stream().map(HexFormat.of()::parseHex).toList();
        var failed = new AtomicInteger();
        Callback countFailure = (metadata, error) -> {
            if (error != null) {
                failed.incrementAndGet();
            }
        };
        Map<String, Object> settings = Map.of("bootstrap.servers", addresses);
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.partitionsFor(topic);
            long begin = System.nanoTime();
            for (int at = 0; at < count; at++) {
                producer.send(new ProducerRecord<>(topic, values.get(at % values.size())), countFailure);
            }
            producer.flush();
            double rate = count * 1e9 / (System.nanoTime() - begin);
            return String.format(Locale.ROOT, "\"rate\": %.0f, \"failed\": %d", rate, failed.get());
        }
    }
}
