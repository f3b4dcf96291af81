import java.util.Arrays;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Sends one record at a time to several clusters: Latency TOPIC ADDRESSES... Prints the median time until the acknowledgement for
 * each, in milliseconds. The turns are short, so that a busy moment of the machine affects all clusters.
 */
public class Latency {
    static final int TURNS = 100, RECORDS = 200;

    public static void main(String[] arguments) throws Exception {
        var producers = Arrays.stream(arguments).skip(1).map(Latency::producer).toList();
        double[][] times = new double[producers.size()][TURNS * RECORDS];
        for (int turn = 0; turn < TURNS; turn++) {
            for (int cluster = 0; cluster < producers.size(); cluster++) {
                for (int record = 0; record < RECORDS; record++) {
                    long begin = System.nanoTime();
                    producers.get(cluster).send(new ProducerRecord<>(arguments[0], "x".repeat(128))).get();
                    times[cluster][turn * RECORDS + record] = (System.nanoTime() - begin) / 1e6;
                }
            }
        }
        producers.forEach(KafkaProducer::close);
        for (double[] all : times) {
            // The first half warms up the client and Kafka's nodes.
            Arrays.sort(all, all.length / 2, all.length);
            System.out.println(all[all.length * 3 / 4]);
        }
    }

    static KafkaProducer<String, String> producer(String addresses) {
        return new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", addresses, "linger.ms", 0), new StringSerializer(), new StringSerializer());
    }
}
