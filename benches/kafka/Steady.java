import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.Locale;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Writes records of 1 KiB to an empty topic at a fixed rate, while a consumer reads them. A latency begins when its record is due, so a
 * stall counts for every record that it delays. The first records warm up and do not count.
 */
class Steady {
    static final int RECORD_BYTES = 1024;
    final String addresses, topic;
    final int rate, warmUp;
    /** Nanoseconds for each record, or 0 if it has not arrived. */
    final long[] acknowledged, read;
    long begin;

    Steady(String addresses, String topic, int rate, int warmUp, int count) {
        this.addresses = addresses;
        this.topic = topic;
        this.rate = rate;
        this.warmUp = warmUp;
        acknowledged = new long[warmUp + count];
        read = new long[warmUp + count];
    }

    /** Returns the members of a JSON object. */
    String run() throws InterruptedException {
        Map<String, Object> producing = Map.of("bootstrap.servers", addresses, "linger.ms", 1, "batch.size", 128 << 10);
        Map<String, Object> consuming = Map.of("bootstrap.servers", addresses);
        try (var producer = new KafkaProducer<>(producing, new ByteArraySerializer(), new ByteArraySerializer());
                var consumer = new KafkaConsumer<>(consuming, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            var partitions = producer.partitionsFor(topic).stream().map(info -> new TopicPartition(topic, info.partition())).toList();
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            partitions.forEach(consumer::position);
            begin = System.nanoTime() + 100_000_000;
            var reader = new Thread(() -> consume(consumer));
            reader.start();
            produce(producer);
            reader.join();
            // Closing would wait for the last fetch, whose idle time does not belong to the run.
            System.out.println("measured");
        }
        return percentiles("", acknowledged) + ", " + percentiles("read_", read);
    }

    long due(int number) {
        return begin + number * 1_000_000_000L / rate;
    }

    void produce(KafkaProducer<byte[], byte[]> producer) {
        byte[] random = new byte[RECORD_BYTES / 2];
        new Random(1).nextBytes(random);
        for (int at = 0; at < acknowledged.length; at++) {
            int number = at;
            while (System.nanoTime() < due(number)) LockSupport.parkNanos(due(number) - System.nanoTime());
            if (number == warmUp) System.out.println("measuring");
            byte[] value = ByteBuffer.allocate(RECORD_BYTES).putInt(number).put(random).array();
            producer.send(new ProducerRecord<>(topic, value), (position, error) -> {
                if (error != null) Thread.getDefaultUncaughtExceptionHandler().uncaughtException(Thread.currentThread(), error);
                acknowledged[number] = System.nanoTime() - due(number);
            });
        }
        producer.flush();
    }

    void consume(KafkaConsumer<byte[], byte[]> consumer) {
        for (int count = 0; count < read.length; ) {
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                int number = ByteBuffer.wrap(record.value()).getInt();
                if (read[number] != 0) throw new IllegalStateException("record " + number + " was read twice");
                read[number] = System.nanoTime() - due(number);
                count++;
            }
        }
    }

    String percentiles(String prefix, long[] all) {
        long[] sorted = Arrays.stream(all).skip(warmUp).sorted().toArray();
        return String.format(Locale.ROOT, "\"%1$sp50\": %2$f, \"%1$sp99\": %3$f, \"%1$sp999\": %4$f", prefix,
            sorted[sorted.length / 2] / 1e6, sorted[(int) (sorted.length * 0.99)] / 1e6, sorted[(int) (sorted.length * 0.999)] / 1e6);
    }
}
