import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.connect.cli.ConnectDistributed;
import org.apache.kafka.connect.file.FileStreamSinkConnector;
import org.apache.kafka.connect.runtime.Herder;
import org.apache.kafka.connect.runtime.rest.entities.ConnectorInfo;
import org.apache.kafka.connect.storage.StringConverter;
import org.apache.kafka.connect.util.FutureCallback;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;

/**
 * Runs Kafka Streams and a worker of Kafka Connect in the current directory, until SIGTERM: Applications PROPERTIES create|continue
 *
 * <p>With "continue", the worker must find its connector in its topics.
 */
public class Applications {
    public static void main(String[] arguments) throws Exception {
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> fail(error));
        var client = Utils.propsToStringMap(Utils.loadProps(arguments[0]));
        countWords(client);
        var worker = new ConnectDistributed().startConnect(workerSettings(client));
        if (arguments[1].equals("create")) {
            var connector = Map.of(
                "name", "sink",
                "connector.class", FileStreamSinkConnector.class.getName(),
                "topics", "shop.words",
                "consumer.override.group.id", "shop.sink",
                "file", "sink.txt");
            var created = new FutureCallback<Herder.Created<ConnectorInfo>>();
            worker.herder().putConnectorConfig("sink", connector, false, created);
            created.get();
        }
        worker.awaitStop();
    }

    static void countWords(Map<String, String> client) {
        var builder = new StreamsBuilder();
        builder.<String, String>stream("shop.words")
            .groupBy((key, line) -> line.split(" ")[0])
            .count()
            .toStream()
            .mapValues(count -> count.toString())
            .to("shop.counts");
        var settings = new HashMap<String, Object>(client);
        settings.putAll(Map.of(
            "application.id", "shop.streams",
            "state.dir", "state",
            "processing.guarantee", "exactly_once_v2",
            "commit.interval.ms", 1000,
            "transaction.timeout.ms", 60_000,
            "repartition.purge.interval.ms", 1000,
            "default.key.serde", Serdes.StringSerde.class,
            "default.value.serde", Serdes.StringSerde.class,
            // Without a cache, every count reaches the output.
            "statestore.cache.max.bytes", 0,
            "consumer.internal.leave.group.on.close", true));
        var streams = new KafkaStreams(builder.build(), new StreamsConfig(settings));
        streams.setUncaughtExceptionHandler(error -> {
            fail(error);
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }

    static Map<String, String> workerSettings(Map<String, String> client) {
        var settings = new HashMap<>(client);
        client.forEach((name, value) -> settings.put("consumer." + name, value));
        settings.putAll(Map.of(
            "group.id", "shop.connect",
            "listeners", "http://127.0.0.1:0",
            "plugin.discovery", "service_load",
            "scheduled.rebalance.max.delay.ms", "0",
            "task.shutdown.graceful.timeout.ms", "60000",
            "offset.flush.interval.ms", "5000",
            "offset.storage.partitions", "1",
            "status.storage.partitions", "1",
            "key.converter", StringConverter.class.getName(),
            "value.converter", StringConverter.class.getName()));
        for (String store : List.of("config", "offset", "status")) settings.put(store + ".storage.topic", "shop.connect-" + store);
        return settings;
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }
}
