import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.standardwebhooks.Webhook;
import com.sun.net.httpserver.HttpServer;
import java.lang.ProcessBuilder.Redirect;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

@Timeout(60)
class OrdersTest {
    static final String FLOTILLA = System.getenv().getOrDefault("FLOTILLA_BIN", "flotilla");
    static final int PORT = Integer.parseInt(System.getenv().getOrDefault("FLOTILLA_PORT", "20000"));
    static final String URL = "http://127.0.0.1:" + (PORT + 2);
    static final String KAFKA = "127.0.0.1:" + (PORT + 4);
    static final int WEBHOOK_PORT = PORT + 5;
    static final String SECRET = "whsec_b25seSBmb3IgdGhlIHRlc3RzIG9mIG9yZGVycyEh";
    static final String ORDER = "{\"id\":\"101\",\"total\":25}";

    final Map<String, Integer> charges = new ConcurrentHashMap<>();
    final Map<String, Integer> dispatches = new ConcurrentHashMap<>();
    Process node;
    HttpServer server;

    @Test
    void ordersAreBilledOrDeadLettered() throws Exception {
        Orders.place(KAFKA, new Order("flaky", 25), new Order("failing", 25), new Order("invalid", 0));
        var expected = List.of(
                "billing_errors failing", "billing_errors invalid", "invoices flaky", "reminders flaky", "shipments flaky");
        var results = new ArrayList<String>();
        try (var consumer = Orders.follow(KAFKA)) {
            while (results.size() < expected.size()) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    results.add(record.topic() + " " + Orders.JSON.readTree(record.value()).get("id").asText());
                }
            }
        }
        assertEquals(expected, results.stream().sorted().toList());
        assertEquals(Map.of("flaky", 2, "failing", 3), charges);
    }

    @Test
    void shipmentsAreRetriedOrDeadLettered() throws Exception {
        for (var shipment : List.of("{\"id\":\"flaky\"}", "{\"id\":\"failing\"}", "{}")) {
            var request = HttpRequest.newBuilder(URI.create(URL + "/publish/shipments")).POST(BodyPublishers.ofString(shipment));
            HttpClient.newHttpClient().send(request.build(), BodyHandlers.discarding());
        }
        var deadLetters = new ArrayList<String>();
        try (var worker = new Shipping(KAFKA, this::dispatch); var consumer = Orders.follow(KAFKA)) {
            while (deadLetters.size() < 2) {
                consumer.poll(Duration.ofSeconds(1)).records("shipping_errors").forEach(record -> deadLetters.add(record.value()));
            }
        }
        assertEquals(List.of("{\"id\":\"failing\"}", "{}"), deadLetters.stream().sorted().toList());
        assertEquals(Map.of("flaky", 2, "failing", 3), dispatches);
    }

    @Test
    void repeatedDeliveryWritesOneInvoice() throws Exception {
        assertEquals(204, deliver(ORDER, SECRET).statusCode());
        assertEquals(204, deliver(ORDER, SECRET).statusCode());
        try (var invoices = URI.create(URL + "/v1/topics/invoices/records").toURL().openStream()) {
            assertEquals(1, Orders.JSON.readTree(invoices).get("records").size());
        }
    }

    @Test
    void invalidOrderIsNotRetried() throws Exception {
        assertEquals(List.of("dead-letter"), deliver("not JSON", SECRET).headers().allValues("X-KB-Disposition"));
    }

    @Test
    void wrongSignatureIsRefused() throws Exception {
        assertEquals(401, deliver(ORDER, "whsec_b3RoZXIh").statusCode());
        assertEquals(Map.of(), charges);
    }

    @BeforeEach
    void start(@TempDir Path directory) throws Exception {
        Files.writeString(Files.createDirectory(directory.resolve("secrets")).resolve("webhook"), SECRET);
        var dev = new ProcessBuilder(FLOTILLA, "dev", "--nodes=1", "--base-port=" + PORT,
                "--data-dir=" + directory, "--set=listen.kafka=" + KAFKA, "--set=listen.connect=off");
        node = dev.redirectError(Redirect.INHERIT).start();
        assertTrue(String.valueOf(node.inputReader().readLine()).startsWith("ready:"), "the node has not started");
        var apply = new ProcessBuilder(FLOTILLA, "apply", "--file=../topics.yaml", "--bootstrap=127.0.0.1:" + PORT);
        apply.environment().put("WEBHOOK_PORT", String.valueOf(WEBHOOK_PORT));
        assertEquals(0, apply.redirectError(Redirect.INHERIT).start().waitFor());
        server = new Billing(URL, new Webhook(SECRET), this::charge, Duration.ofSeconds(2)).serve(WEBHOOK_PORT);
    }

    @AfterEach
    void stop() throws InterruptedException {
        if (server != null) {
            server.stop(0);
        }
        if (node != null) {
            node.destroy();
            node.waitFor();
        }
    }

    void charge(Order order) {
        int attempt = charges.merge(order.id(), 1, Integer::sum);
        if (order.id().equals("failing") || (order.id().equals("flaky") && attempt == 1)) {
            throw new IllegalStateException("the payment has failed");
        }
    }

    void dispatch(String orderId) {
        int attempt = dispatches.merge(orderId, 1, Integer::sum);
        if (orderId.equals("failing") || attempt == 1) {
            throw new IllegalStateException("the parcel service is busy");
        }
    }

    /** Calls the webhook as Flotilla does. */
    static HttpResponse<Void> deliver(String body, String secret) throws Exception {
        long now = Instant.now().getEpochSecond();
        var request = HttpRequest.newBuilder(URI.create("http://127.0.0.1:" + WEBHOOK_PORT))
                .header("webhook-id", "delivery-1")
                .header("webhook-timestamp", String.valueOf(now))
                .header("webhook-signature", new Webhook(secret).sign("delivery-1", now, body))
                .POST(BodyPublishers.ofString(body));
        return HttpClient.newHttpClient().send(request.build(), BodyHandlers.discarding());
    }
}
