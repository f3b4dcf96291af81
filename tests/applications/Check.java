import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Follows the committed records of `output`, prints their number, and fails at the first wrong one: Check ADDRESSES WORDS
 *
 * After a line on stdin, it reads past all transactions, and reads the topic once more from its start. Then it prints a summary.
 */
public class Check {
    final Map<String, Long> expected, counts = new HashMap<>();
    final KafkaConsumer<String, String> consumer;
    long total;

    Check(String addresses, Map<String, Long> expected) {
        this.expected = expected;
        consumer = open(addresses, "read_committed");
    }

    public static void main(String[] arguments) throws Exception {
        var expected = new HashMap<String, Long>();
        for (String word : Files.readAllLines(Path.of(arguments[1]))) expected.merge(word, 1L, Long::sum);
        var follower = new Check(arguments[0], expected);
        while (System.in.available() == 0) {
            if (follower.poll()) System.out.println(follower.total);
        }
        var uncommitted = open(arguments[0], "read_uncommitted");
        Map<TopicPartition, Long> ends = uncommitted.endOffsets(uncommitted.assignment());
        follower.finish(ends);
        new Check(arguments[0], expected).finish(ends);
        long others = ends.values().stream().mapToLong(Long::longValue).sum() - follower.total;
        System.out.printf("exact counts of %,d words, %,d different ones; %,d aborted records%n", follower.total, expected.size(), others);
        // The runner takes the end of any process for a failure.
        System.in.readAllBytes();
    }

    static KafkaConsumer<String, String> open(String addresses, String isolation) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", addresses, "isolation.level", isolation, "auto.offset.reset", "none", "max.poll.records", 10_000);
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        List<TopicPartition> partitions = List.of();
        while (partitions.isEmpty()) {
            partitions = consumer.partitionsFor("output").stream().map(one -> new TopicPartition("output", one.partition())).toList();
        }
        consumer.assign(partitions);
        for (var partition : partitions) consumer.seek(partition, 0);
        return consumer;
    }

    /** Returns whether there were records. */
    boolean poll() {
        var records = consumer.poll(Duration.ofMillis(100));
        for (var record : records) {
            long count = counts.merge(record.key(), 1L, Long::sum), last = expected.getOrDefault(record.key(), 0L);
            if (count > last || !record.value().equals(Long.toString(count))) {
                throw new AssertionError("partition %d, offset %d: record %d of %d for '%s' has the count %s"
                    .formatted(record.partition(), record.offset(), count, last, record.key(), record.value()));
            }
        }
        total += records.count();
        return !records.isEmpty();
    }

    void finish(Map<TopicPartition, Long> ends) {
        while (ends.entrySet().stream().anyMatch(end -> consumer.position(end.getKey()) < end.getValue())) poll();
        if (!counts.equals(expected)) throw new AssertionError("the topic ends after " + total + " records: some are missing");
    }
}
