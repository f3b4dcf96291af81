import com.standardwebhooks.Webhook;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.common.errors.WakeupException;

public class Main {
    public static void main(String[] arguments) throws Exception {
        var env = System.getenv();
        var flotillaUrl = env.getOrDefault("FLOTILLA_URL", "http://127.0.0.1:7402");
        var webhook = new Webhook(env.get("WEBHOOK_SECRET"));
        var billing = new Billing(flotillaUrl, webhook, Main::charge, Duration.ofSeconds(5));
        billing.serve(Integer.parseInt(env.getOrDefault("WEBHOOK_PORT", "9900")));

        var bootstrap = env.getOrDefault("KAFKA_BOOTSTRAP", "127.0.0.1:9092");
        Orders.place(bootstrap, new Order("101", 25), new Order("102", 5000));
        var closed = new CompletableFuture<Void>();
        try (var worker = new Shipping(bootstrap, Main::dispatch); var consumer = Orders.follow(bootstrap)) {
            // Leave the group, so that its next member need not wait for a timeout.
            Runtime.getRuntime().addShutdownHook(new Thread(() -> {
                consumer.wakeup();
                closed.join();
            }));
            while (true) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    System.out.println(record.topic() + " " + record.value());
                }
            }
        } catch (WakeupException stopped) {
            // The process is ending.
        } finally {
            closed.complete(null);
        }
    }

    /** Stands in for a parcel service. */
    private static void dispatch(String orderId) {
        System.out.println("shipping order " + orderId);
    }

    /** Stands in for a payment provider. */
    private static void charge(Order order) {
        System.out.println("charging order " + order.id());
        if (order.total() > 1000) {
            throw new IllegalStateException("the payment has failed");
        }
    }
}
