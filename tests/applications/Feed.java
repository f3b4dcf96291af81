import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Writes a file of words to the topic `input`: Feed ADDRESSES WORDS FORM. For each number on stdin, it writes up to that word.
 *
 * The form `lines` has ten words in each value. The form `counted` is the expected output, for applications that only copy.
 */
public class Feed {
    /** A portion takes at least this long, so that the application is still at work when something is killed. */
    static final long PORTION_NANOS = 5_000_000_000L;

    public static void main(String[] arguments) throws Exception {
        List<String> words = Files.readAllLines(Path.of(arguments[1]));
        boolean isCounted = arguments[2].equals("counted");
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0]);
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        var counts = new HashMap<String, Long>();
        int at = 0;
        for (var ends = new Scanner(System.in); ends.hasNextInt(); ) {
            int start = at, end = ends.nextInt();
            long began = System.nanoTime();
            while (at < end) {
                LockSupport.parkNanos(began + PORTION_NANOS * (at - start) / (end - start) - System.nanoTime());
                List<String> line = words.subList(at, Math.min(at + 10, end));
                at += line.size();
                if (isCounted) {
                    for (String word : line) send(producer, word, counts.merge(word, 1L, Long::sum).toString());
                } else {
                    send(producer, Integer.toString(at), String.join(" ", line));
                }
            }
        }
    }

    static void send(KafkaProducer<String, String> producer, String key, String value) {
        producer.send(new ProducerRecord<>("input", key, value), (stored, error) -> {
            if (error == null) return;
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
    }
}
