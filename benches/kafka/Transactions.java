import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Commits transactions of 10 records in 3 partitions, one after the other: Transactions ADDRESSES TOPIC PRODUCERS SECONDS. Prints the
 * transactions per second of all producers, and p50 and p99 of the time in `commitTransaction`, in milliseconds. That time includes
 * sending the records.
 */
public class Transactions {
    static final int RECORDS = 10, PARTITIONS = 3, RECORD_BYTES = 128;
    static final long WARM_UP_NANOS = 5_000_000_000L;

    public static void main(String[] arguments) throws Exception {
        int producers = Integer.parseInt(arguments[2]), seconds = Integer.parseInt(arguments[3]);
        long start = System.nanoTime() + WARM_UP_NANOS, end = start + seconds * 1_000_000_000L;
        Callable<List<Long>> producer = () -> commitTimes(arguments[0], arguments[1], start, end);
        var threads = Executors.newFixedThreadPool(producers);
        var results = threads.invokeAll(Collections.nCopies(producers, producer));
        threads.shutdown();
        var times = new ArrayList<Long>();
        for (var result : results) times.addAll(result.get());
        Collections.sort(times);
        System.out.println((double) times.size() / seconds + " " + times.get(times.size() / 2) / 1e6 + " " + times.get(times.size() * 99 / 100) / 1e6);
    }

    /** The durations of the commits that began between `start` and `end`. */
    static List<Long> commitTimes(String addresses, String topic, long start, long end) {
        Map<String, Object> settings = Map.of("bootstrap.servers", addresses, "transactional.id", UUID.randomUUID().toString());
        var times = new ArrayList<Long>();
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.initTransactions();
            while (System.nanoTime() < end) {
                producer.beginTransaction();
                for (int at = 0; at < RECORDS; at++) producer.send(new ProducerRecord<>(topic, at % PARTITIONS, null, new byte[RECORD_BYTES]));
                long began = System.nanoTime();
                producer.commitTransaction();
                if (began >= start) times.add(System.nanoTime() - began);
            }
        }
        return times;
    }
}
