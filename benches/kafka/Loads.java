import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.common.config.ConfigResource;

/**
 * Runs one command for each line of stdin, so that all runs use the same warm JVM. The last line that a command prints is a JSON object.
 *
 * <pre>
 * payloads ADDRESSES TOPIC FILE COUNT
 * share ADDRESSES TOPIC GROUP WORKERS BATCH COUNT
 * share-failover ADDRESSES TOPIC GROUP WORKERS BATCH COUNT
 * transactions ADDRESSES TOPIC PRODUCERS SECONDS
 * </pre>
 */
public class Loads {
    static final BufferedReader INPUT = new BufferedReader(new InputStreamReader(System.in));

    public static void main(String[] unused) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        for (String line; (line = INPUT.readLine()) != null; ) {
            String[] words = line.split(" ");
            String results = run(words[0], words[1], words[2], Arrays.copyOfRange(words, 3, words.length));
            System.out.println("{" + results + "}");
        }
    }

    static String run(String command, String addresses, String topic, String[] rest) throws Exception {
        switch (command) {
            case "payloads" -> {
                return Payloads.produce(addresses, topic, Path.of(rest[0]), Integer.parseInt(rest[1]));
            }
            case "share", "share-failover" -> {
                var shares = new Shares(addresses, topic, rest[0], Integer.parseInt(rest[1]), Integer.parseInt(rest[2]));
                int count = Integer.parseInt(rest[3]);
                return command.equals("share") ? shares.throughput(count) : shares.failover(count);
            }
            case "transactions" -> {
                return new Transactions(addresses, topic, Integer.parseInt(rest[0]), Double.parseDouble(rest[1])).run();
            }
            default -> throw new IllegalArgumentException("unknown command " + command);
        }
    }

    static void configure(String addresses, ConfigResource resource, String key, String value) throws Exception {
        var change = new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET);
        try (var admin = admin(addresses)) {
            admin.incrementalAlterConfigs(Map.of(resource, List.of(change))).all().get();
        }
    }

    static Admin admin(String addresses) {
        return Admin.create(Map.<String, Object>of("bootstrap.servers", addresses));
    }
}
