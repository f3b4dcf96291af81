import com.fasterxml.jackson.core.JsonProcessingException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The worker that pulls shipments from a queue, and calls `dispatch` with the order id of each, until it is closed. */
final class Shipping implements AutoCloseable {
    private final Thread thread;
    private volatile boolean isClosed;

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
                "max.poll.records", 10); // the leases of a poll start at once
        try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("shipments"));
            while (!isClosed) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    consumer.acknowledge(record, handle(record.value(), dispatch));
                }
            }
        }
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
