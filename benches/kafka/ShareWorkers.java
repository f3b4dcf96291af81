import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.utils.Utils;

/** Arguments: PROPERTIES GROUP TOPIC WORKERS BATCH. ../workers/history.py describes the jobs and the output. */
public class ShareWorkers {
    private static final int CRASH_STATUS = 70;
    private static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] arguments) throws IOException {
        var config = Utils.loadProps(arguments[0]);
        config.put("group.id", arguments[1]);
        config.put("share.acknowledgement.mode", "explicit");
        config.put("max.poll.records", arguments[4]);
        for (int worker = 0; worker < Integer.parseInt(arguments[3]); worker++) {
            new Thread(() -> work(config, arguments[2])).start();
        }
    }

    private static void work(Properties config, String topic) {
        try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (true) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    run(record);
                    consumer.acknowledge(record);
                }
            }
        } catch (IOException | InterruptedException | RuntimeException error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    private static void run(ConsumerRecord<String, String> record) throws IOException, InterruptedException {
        var job = JSON.readTree(record.value());
        var event = JSON.createObjectNode().put("id", job.get("id").asText()).put("attempt", record.deliveryCount().orElseThrow());
        System.out.println(event.put("event", "start").put("at_ms", System.currentTimeMillis()));
        Thread.sleep(job.get("ms").asLong());
        if (job.get("do").asText().equals("crash")) {
            Runtime.getRuntime().halt(CRASH_STATUS);
        }
        System.out.println(event.put("event", "done").put("at_ms", System.currentTimeMillis()));
    }
}
