import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.source.ExactlyOnceSupport;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;

/** Copies `input` to `output`. Its positions exist only as source offsets, which Connect commits with the records. */
public class CopyConnector extends SourceConnector {
    private String addresses;

    @Override public String version() { return "1"; }
    @Override public ConfigDef config() { return new ConfigDef(); }
    @Override public Class<CopyTask> taskClass() { return CopyTask.class; }
    @Override public ExactlyOnceSupport exactlyOnceSupport(Map<String, String> settings) { return ExactlyOnceSupport.SUPPORTED; }
    @Override public void start(Map<String, String> settings) { addresses = settings.get("addresses"); }
    @Override public void stop() {}

    @Override
    public List<Map<String, String>> taskConfigs(int count) {
        return IntStream.range(0, count).mapToObj(task -> Map.of("addresses", addresses, "task", "" + task, "tasks", "" + count)).toList();
    }

    public static class CopyTask extends SourceTask {
        private KafkaConsumer<String, String> consumer;

        @Override public String version() { return "1"; }

        @Override
        public void start(Map<String, String> settings) {
            Map<String, Object> reading = Map.of("bootstrap.servers", settings.get("addresses"), "auto.offset.reset", "none");
            consumer = new KafkaConsumer<>(reading, new StringDeserializer(), new StringDeserializer());
            int task = Integer.parseInt(settings.get("task")), tasks = Integer.parseInt(settings.get("tasks"));
            consumer.assign(consumer.partitionsFor("input").stream()
                .filter(one -> one.partition() % tasks == task)
                .map(one -> new TopicPartition("input", one.partition()))
                .toList());
            for (var partition : consumer.assignment()) {
                Map<String, Object> stored = context.offsetStorageReader().offset(source(partition.partition()));
                consumer.seek(partition, stored == null ? 0 : (Long) stored.get("next"));
            }
        }

        @Override
        public List<SourceRecord> poll() {
            var copies = new ArrayList<SourceRecord>();
            for (var record : consumer.poll(Duration.ofMillis(200))) {
                copies.add(new SourceRecord(source(record.partition()), Map.of("next", record.offset() + 1), "output",
                    Schema.STRING_SCHEMA, record.key(), Schema.STRING_SCHEMA, record.value()));
            }
            return copies;
        }

        @Override
        public void stop() {
            if (consumer != null) consumer.close();
        }

        private static Map<String, String> source(int partition) {
            return Map.of("partition", Integer.toString(partition));
        }
    }
}
