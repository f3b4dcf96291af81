import com.fasterxml.jackson.core.JsonProcessingException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The worker that pulls shipments from a queue, and calls `dispatch` with the order id of each, until it is closed. */
final class Shipping implements AutoCloseable {
    private final Thread thread;
    private volatile boolean isClosed;
    private String jobId;
    private CompletableFuture<AcknowledgeType> job = CompletableFuture.completedFuture(null);

    Shipping(String bootstrap, Consumer<String> dispatch) {
        thread = new Thread(() -> run(bootstrap, dispatch));
        thread.start();
    }

    @Override
    public void close() throws InterruptedException {
        isClosed = true;
        thread.join();
    }

    private void run(String bootstrap, Consumer<String> dispatch) {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", bootstrap,
                "group.id", "shipping",
                "share.acknowledgement.mode", "explicit",
                "max.poll.records", 1); // no lease expires while its record waits
        try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("shipments"));
            var isBusy = false;
            while (!isClosed || isBusy) {
                isBusy = !job.isDone();
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    var outcome = advance(record, dispatch);
                    consumer.acknowledge(record, outcome);
                    isBusy = outcome == AcknowledgeType.RENEW;
                }
            }
        }
    }

    /** Runs the job in another thread, and renews its lease every second. The next poll returns a renewed record again. */
    private AcknowledgeType advance(ConsumerRecord<String, String> record, Consumer<String> dispatch) {
        var id = record.partition() + "/" + record.offset() + "/" + record.deliveryCount();
        if (!id.equals(jobId)) {
            jobId = id;
            job = CompletableFuture.supplyAsync(() -> handle(record.value(), dispatch));
        }
        return job.copy().completeOnTimeout(AcknowledgeType.RENEW, 1, TimeUnit.SECONDS).join();
    }

    private static AcknowledgeType handle(String value, Consumer<String> dispatch) {
        var orderId = parse(value);
        if (orderId.isEmpty()) {
            return AcknowledgeType.REJECT; // a retry cannot help
        }
        try {
            dispatch.accept(orderId);
            return AcknowledgeType.ACCEPT;
        } catch (RuntimeException error) {
            System.err.println("cannot ship order " + orderId + ": " + error);
            return AcknowledgeType.RELEASE; // Flotilla retries
        }
    }

    private static String parse(String value) {
        try {
            return value == null ? "" : Orders.JSON.readTree(value).path("id").asText("");
        } catch (JsonProcessingException error) {
            return "";
        }
    }
}
