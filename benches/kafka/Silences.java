import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Sends one record at a time, and kills the leader half way: Silences ADDRESSES TOPIC PID_OF_NODE_1... Prints the longest silence of
 * the producer and of a consumer, in milliseconds.
 */
public class Silences {
    static final int RECORDS = 3000;

    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "linger.ms", 0);
        String topic = arguments[1];
        var consumer = CompletableFuture.supplyAsync(() -> longestSilence(settings, topic));
        long longest = 0;
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (int at = 0; at < RECORDS; at++) {
                if (at == RECORDS / 2) {
                    int leader = producer.partitionsFor(topic).get(0).leader().id();
                    ProcessHandle.of(Long.parseLong(arguments[1 + leader])).orElseThrow().destroyForcibly();
                }
                long begin = System.nanoTime();
                producer.send(new ProducerRecord<>(topic, "x".repeat(128))).get();
                // The first half warms up the client.
                if (at >= RECORDS / 2) longest = Math.max(longest, System.nanoTime() - begin);
            }
        }
        System.out.println(longest / 1e6 + " " + consumer.get());
    }

    static double longestSilence(Map<String, Object> settings, String topic) {
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(new TopicPartition(topic, 0)));
            consumer.seekToBeginning(consumer.assignment());
            long longest = 0, last = 0;
            for (int count = 0; count < RECORDS; ) {
                int more = consumer.poll(Duration.ofMinutes(1)).count();
                long now = System.nanoTime();
                if (count > 0) longest = Math.max(longest, now - last);
                last = now;
                count += more;
            }
            return longest / 1e6;
        }
    }
}
