import java.io.FileReader;
import java.io.IOException;
import java.util.Properties;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Producer PROPERTIES TOPIC: sends 100 records a second until its input has a line, and prints the result of each. */
public class Producer {
    public static void main(String[] arguments) throws IOException, InterruptedException {
        Properties settings = new Properties();
        try (FileReader file = new FileReader(arguments[0])) {
            settings.load(file);
        }
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (int number = 0; System.in.available() == 0; number++) {
                String value = "java-" + number;
                producer.send(new ProducerRecord<>(arguments[1], value, value), (stored, error) ->
                        System.out.println(error == null ? "stored " + value + " " + System.currentTimeMillis() : "dropped " + value + " " + error));
                Thread.sleep(10);
            }
        }
    }
}
