import java.time.Duration;
import java.util.Arrays;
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
 * Sends one record at a time: Delays ADDRESSES TOPIC [PID OF NODE 1 ...]. Prints the median time until the acknowledgement.
 * With process ids, it kills the leader half way, and prints the longest silence of the producer and of a consumer.
 * All times are milliseconds.
 */
public class Delays {
    static final int RECORDS = 3000;

    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "linger.ms", 0);
        String topic = arguments[1];
        boolean kills = arguments.length > 2;
        var consumer = CompletableFuture.supplyAsync(() -> kills ? longestSilence(settings, topic) : 0);
        double[] times = new double[RECORDS];
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (int at = 0; at < RECORDS; at++) {
                if (kills && at == RECORDS / 2) {
                    int leader = producer.partitionsFor(topic).get(0).leader().id();
                    ProcessHandle.of(Long.parseLong(arguments[1 + leader])).orElseThrow().destroyForcibly();
                }
                long begin = System.nanoTime();
                producer.send(new ProducerRecord<>(topic, "x".repeat(128))).get();
                times[at] = (System.nanoTime() - begin) / 1e6;
            }
        }
        // The first half warms up the client.
        Arrays.sort(times, RECORDS / 2, RECORDS);
        System.out.println(kills ? times[RECORDS - 1] + " " + consumer.get() : "" + times[RECORDS * 3 / 4]);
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
