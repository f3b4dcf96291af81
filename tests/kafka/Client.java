import java.io.BufferedReader;
import java.io.FileReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Kafka's own client, with the consumer protocol. `__init__.py` describes the arguments. */
public class Client {
    static final String TOPIC = "shop.orders";

    public static void main(String[] arguments) throws IOException {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        var cluster = new Properties();
        try (var file = new FileReader(arguments[0])) {
            cluster.load(file);
        }
        new Thread(() -> write(cluster)).start();
        read(cluster, Integer.parseInt(arguments[1]));
    }

    static void write(Properties cluster) {
        try (var producer = new KafkaProducer<>(cluster, new StringSerializer(), new StringSerializer())) {
            new BufferedReader(new InputStreamReader(System.in)).lines().forEach(line -> {
                var words = line.split(" ");
                producer.send(new ProducerRecord<>(TOPIC, words[0], words[1]), (stored, error) -> {
                    if (error != null) fail(error);
                    System.out.println("wrote " + stored.partition() + " " + stored.offset() + " " + line);
                });
            });
        }
    }

    static void read(Properties cluster, int total) {
        var settings = new Properties();
        settings.putAll(cluster);
        settings.put("group.id", "shop.java");
        settings.put("group.protocol", "consumer");
        settings.put("auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(TOPIC));
            var seen = new HashSet<String>();
            while (seen.size() < total) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    seen.add(record.value());
                    System.out.println("read " + record.partition() + " " + record.offset() + " " + record.key() + " " + record.value());
                }
            }
            consumer.commitSync();
        }
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }
}
