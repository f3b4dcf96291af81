import java.nio.file.Path;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.BatchMessageListener;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.DefaultAfterRollbackProcessor;
import org.springframework.kafka.listener.KafkaMessageListenerContainer;
import org.springframework.kafka.transaction.KafkaTransactionManager;
import org.springframework.util.backoff.FixedBackOff;

/** Copies records in a transactional listener of Spring Kafka, which fails now and then: Application ADDRESSES DIRECTORY */
public class Application {
    static final int ROLLBACK_EVERY = 25;

    public static void main(String[] arguments) throws Exception {
        var producers = new DefaultKafkaProducerFactory<>(
            Map.of("bootstrap.servers", arguments[0]), new StringSerializer(), new StringSerializer());
        producers.setTransactionIdPrefix(Path.of(arguments[1]).getFileName() + "-");
        var template = new KafkaTemplate<>(producers);
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", arguments[0], "group.id", "copy", "auto.offset.reset", "earliest",
            "isolation.level", "read_committed", "session.timeout.ms", 10_000);
        var consumers = new DefaultKafkaConsumerFactory<>(settings, new StringDeserializer(), new StringDeserializer());

        var calls = new AtomicLong();
        BatchMessageListener<String, String> listener = records -> {
            for (var record : records) template.send("output", record.key(), record.value());
            if (calls.incrementAndGet() % ROLLBACK_EVERY == 0) {
                // The records reach the log, and readers must not see them.
                template.flush();
                throw new IllegalStateException("a planned rollback");
            }
        };
        var properties = new ContainerProperties("input");
        properties.setMessageListener(listener);
        properties.setKafkaAwareTransactionManager(new KafkaTransactionManager<>(producers));
        var container = new KafkaMessageListenerContainer<String, String>(consumers, properties);
        container.setAfterRollbackProcessor(new DefaultAfterRollbackProcessor<>(new FixedBackOff(0, FixedBackOff.UNLIMITED_ATTEMPTS)));
        container.start();
        Thread.currentThread().join();
    }
}
