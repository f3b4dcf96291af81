import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Properties;
import java.util.SplittableRandom;
import java.util.StringJoiner;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicIntegerArray;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.utils.Utils;

/**
 * Producers with default settings write records with random keys, until the process is killed:
 * Keyed PROPERTIES_FILE TOPIC RECORD_BYTES RATE WINDOW_SECONDS PRODUCERS PAUSE_SECONDS. Prints a JSON object for each window.
 *
 * <p>At a fixed rate, a consumer reads the records too, and a latency begins when its record is due. So a stall counts for every record
 * that it delays. The rate 0 means full speed, with a limited number of records in flight. With a pause, the consumer reads its backlog,
 * pauses, and begins again.
 */
public class Keyed {
    static final int IN_FLIGHT = 4096, KEY_BYTES = 8;
    static final int DISTINCT_VALUES = 1024;
    /** A consumer has caught up with a partition when it gets a record that is younger than this. */
    static final long CAUGHT_UP_NANOS = 1_000_000_000L;

    final Properties settings;
    final String topic;
    final List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
    final SplittableRandom random = new SplittableRandom(1);
    final byte[][] values;
    final Latencies acknowledged = new Latencies(), consumed = new Latencies();
    final LinkedBlockingQueue<Double> drainRates = new LinkedBlockingQueue<>();

    /** Counts latencies in steps of 1 %. */
    static class Latencies {
        static final double STEPS_PER_E = 100;
        /** The last step is far above an hour. */
        final AtomicIntegerArray counts = new AtomicIntegerArray(3200);

        void add(long since) {
            counts.incrementAndGet((int) Math.round(STEPS_PER_E * Math.log(Math.max(1, System.nanoTime() - since))));
        }

        /** Returns a JSON object with the count for each latency in milliseconds, and begins again. */
        String take() {
            var members = new StringJoiner(", ", "{", "}");
            for (int step = 0; step < counts.length(); step++) {
                int count = counts.getAndSet(step, 0);
                if (count > 0) members.add("\"" + Math.exp(step / STEPS_PER_E) / 1e6 + "\": " + count);
            }
            return members.toString();
        }
    }

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        var load = new Keyed(arguments[0], arguments[1], Integer.parseInt(arguments[2]), Integer.parseInt(arguments[5]));
        int rate = Integer.parseInt(arguments[3]);
        if (rate == 0) {
            new Thread(load::produceAtFullSpeed).start();
        } else {
            var consumer = load.newConsumer();
            int pauseSeconds = Integer.parseInt(arguments[6]);
            Runnable consuming = pauseSeconds == 0 ? () -> load.consume(consumer) : () -> load.consumeBacklogs(consumer, pauseSeconds);
            new Thread(consuming).start();
            new Thread(() -> load.produceAt(rate)).start();
        }
        load.report(Integer.parseInt(arguments[4]));
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    Keyed(String propertiesFile, String topic, int recordBytes, int producerCount) throws IOException {
        this.topic = topic;
        settings = Utils.loadProps(propertiesFile);
        values = new byte[DISTINCT_VALUES][recordBytes];
        for (byte[] value : values) random.nextBytes(value);
        while (producers.size() < producerCount) {
            var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
            producer.partitionsFor(topic);
            producers.add(producer);
        }
    }

    KafkaConsumer<byte[], byte[]> newConsumer() {
        var consuming = new Properties();
        consuming.putAll(settings);
        // A consumer that falls behind the retention must fail.
        consuming.put("auto.offset.reset", "none");
        var consumer = new KafkaConsumer<>(consuming, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        var partitions = consumer.partitionsFor(topic).stream().map(info -> new TopicPartition(topic, info.partition())).toList();
        consumer.assign(partitions);
        partitions.forEach(partition -> consumer.seek(partition, 0));
        return consumer;
    }

    void produceAt(int rate) {
        long begin = System.nanoTime();
        for (long number = 0; ; number++) {
            long due = begin + number * 1_000_000_000L / rate;
            while (System.nanoTime() < due) LockSupport.parkNanos(due - System.nanoTime());
            send(number, due, () -> {});
        }
    }

    void produceAtFullSpeed() {
        var inFlight = new Semaphore(IN_FLIGHT);
        for (long number = 0; ; number++) {
            inFlight.acquireUninterruptibly();
            send(number, System.nanoTime(), inFlight::release);
        }
    }

    void send(long number, long due, Runnable onAcknowledged) {
        byte[] key = ByteBuffer.allocate(KEY_BYTES).putLong(random.nextLong()).array();
        // The producer copies the value before `send` returns.
        byte[] value = ByteBuffer.wrap(values[(int) (number % DISTINCT_VALUES)]).putLong(due).array();
        producers.get((int) (number % producers.size())).send(new ProducerRecord<>(topic, key, value), (position, error) -> {
            if (error != null) fail(error);
            acknowledged.add(due);
            onAcknowledged.run();
        });
    }

    void consume(KafkaConsumer<byte[], byte[]> consumer) {
        while (true) {
            for (var record : consumer.poll(Duration.ofSeconds(1))) consumed.add(ByteBuffer.wrap(record.value()).getLong());
        }
    }

    void consumeBacklogs(KafkaConsumer<byte[], byte[]> consumer, int pauseSeconds) {
        while (true) {
            long begin = System.nanoTime() + pauseSeconds * 1_000_000_000L;
            while (System.nanoTime() < begin) LockSupport.parkNanos(begin - System.nanoTime());
            var caughtUp = new HashSet<Integer>();
            long count = 0;
            while (caughtUp.size() < consumer.assignment().size()) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    long due = ByteBuffer.wrap(record.value()).getLong();
                    consumed.add(due);
                    count++;
                    if (System.nanoTime() - due < CAUGHT_UP_NANOS) caughtUp.add(record.partition());
                }
            }
            drainRates.add(count * 1e9 / (System.nanoTime() - begin));
        }
    }

    void report(int windowSeconds) throws InterruptedException {
        for (long begin = System.nanoTime(); ; ) {
            Thread.sleep(1000L * windowSeconds);
            long end = System.nanoTime();
            var drains = new ArrayList<Double>();
            drainRates.drainTo(drains);
            System.out.println(String.format(Locale.ROOT, "{\"seconds\": %f, \"acknowledged\": %s, \"consumed\": %s, \"drains\": %s}",
                (end - begin) / 1e9, acknowledged.take(), consumed.take(), drains));
            begin = end;
        }
    }
}
