import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Kafka's own client, with the consumer protocol. `run` describes the arguments. */
public class Client {
    public static void main(String[] arguments) {
        new Thread(() -> write(arguments[0], Integer.parseInt(arguments[1]))).start();
        read(arguments[0], Integer.parseInt(arguments[2]));
    }

    static void write(String addresses, int count) {
        Map<String, Object> settings = Map.of("bootstrap.servers", addresses);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (int number = 0; number < count; number++) {
                producer.send(new ProducerRecord<>("orders", "" + number % 50, "java " + number), (stored, error) -> {
                    if (error != null) error.printStackTrace();
                });
                LockSupport.parkNanos(1_000_000);
            }
        }
    }

    static void read(String addresses, int total) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", addresses, "group.id", "java", "group.protocol", "consumer", "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            var seen = new HashSet<String>();
            while (seen.size() < total) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    seen.add(record.value());
                    System.out.println(record.partition() + " " + record.offset() + " " + record.value());
                }
            }
            consumer.commitSync();
        }
    }
}
