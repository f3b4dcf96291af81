import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.Phaser;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Each producer commits transactions of 10 records in 3 partitions, one after the other. The time to commit is that of
 * `commitTransaction`, which also sends the records.
 */
record Transactions(String addresses, String topic, int producers, double seconds) {
    static final int RECORDS = 10, PARTITIONS = 3, RECORD_BYTES = 128;
    /** Each producer first finds its coordinator and connects to the leaders. */
    static final int WARM_UP_TRANSACTIONS = 20;

    /** Returns the fields of a JSON object. */
    String run() throws Exception {
        var threads = Executors.newFixedThreadPool(producers);
        var ready = new Phaser(producers);
        Callable<List<Long>> producer = () -> commitTimes(ready);
        var results = threads.invokeAll(Collections.nCopies(producers, producer));
        threads.shutdown();
        var times = new ArrayList<Long>();
        for (var result : results) times.addAll(result.get());
        Collections.sort(times);
        return "\"transactions\": " + times.size() / seconds
            + ", \"commit_p50\": " + times.get(times.size() / 2) / 1e6
            + ", \"commit_p99\": " + times.get(times.size() * 99 / 100) / 1e6;
    }

    List<Long> commitTimes(Phaser ready) {
        Map<String, Object> settings = Map.of("bootstrap.servers", addresses, "transactional.id", UUID.randomUUID().toString());
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.initTransactions();
            for (int count = 0; count < WARM_UP_TRANSACTIONS; count++) commitOne(producer);
            ready.arriveAndAwaitAdvance();
            var times = new ArrayList<Long>();
            for (long end = System.nanoTime() + (long) (seconds * 1e9); System.nanoTime() < end; ) times.add(commitOne(producer));
            return times;
        } finally {
            // The others must not wait for a producer that has failed.
            ready.arriveAndDeregister();
        }
    }

    long commitOne(KafkaProducer<byte[], byte[]> producer) {
        producer.beginTransaction();
        for (int at = 0; at < RECORDS; at++) producer.send(new ProducerRecord<>(topic, at % PARTITIONS, null, new byte[RECORD_BYTES]));
        long began = System.nanoTime();
        producer.commitTransaction();
        return System.nanoTime() - began;
    }
}
