import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Produces and consumes with Kafka's client. */
final class Orders {
    static final ObjectMapper JSON = new ObjectMapper().disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES);

    /** Returns when all orders are stored. The producer is idempotent by default. */
    static void place(String bootstrap, Order... orders) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap);
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            var results = new ArrayList<Future<?>>();
            for (var order : orders) {
                results.add(producer.send(new ProducerRecord<>("orders", order.id(), JSON.writeValueAsString(order))));
            }
            for (var result : results) {
                result.get();
            }
        }
    }

    /** Returns a member of a consumer group that reads the results. */
    static KafkaConsumer<String, String> follow(String bootstrap) {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", bootstrap,
                "group.id", "dashboard",
                "auto.offset.reset", "earliest",
                "isolation.level", "read_committed");
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("invoices", "shipments", "reminders", "billing_errors", "shipping_errors"));
        return consumer;
    }
}
