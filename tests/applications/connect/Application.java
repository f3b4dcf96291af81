import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.connect.cli.ConnectDistributed;
import org.apache.kafka.connect.errors.AlreadyExistsException;
import org.apache.kafka.connect.runtime.Herder;
import org.apache.kafka.connect.runtime.rest.entities.ConnectorInfo;
import org.apache.kafka.connect.storage.StringConverter;
import org.apache.kafka.connect.util.FutureCallback;

/** A worker of Kafka Connect with exactly-once sources, which runs CopyConnector: Application ADDRESSES DIRECTORY */
public class Application {
    public static void main(String[] arguments) throws Exception {
        var settings = new HashMap<>(Map.of(
            "bootstrap.servers", arguments[0],
            "group.id", "connect",
            "exactly.once.source.support", "enabled",
            "listeners", "http://127.0.0.1:0",
            // Otherwise the tasks of a killed worker wait for it for five minutes.
            "scheduled.rebalance.max.delay.ms", "0",
            "key.converter", StringConverter.class.getName(),
            "value.converter", StringConverter.class.getName()));
        for (String store : new String[] {"config", "offset", "status"}) settings.put(store + ".storage.topic", "connect-" + store);
        var worker = new ConnectDistributed().startConnect(settings);

        var connector = Map.of(
            "name", "copy",
            "connector.class", CopyConnector.class.getName(),
            "tasks.max", "2",
            "exactly.once.support", "required",
            "addresses", arguments[0]);
        var created = new FutureCallback<Herder.Created<ConnectorInfo>>();
        worker.herder().putConnectorConfig("copy", connector, false, created);
        try {
            created.get();
        } catch (ExecutionException error) {
            if (!(error.getCause() instanceof AlreadyExistsException)) {
                error.printStackTrace();
                Runtime.getRuntime().halt(1);
            }
        }
        worker.awaitStop();
    }
}
