import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.LongAdder;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * Restarts each of the 50 members of a group in turn: Restarts ADDRESSES TOPIC PROTOCOL. Prints the records per second that
 * the group handles meanwhile. The topic must have enough records. Without rebalances, each member handles 200 a second.
 */
public class Restarts {
    static final int MEMBERS = 50, POLL_RECORDS = 20, WORK_MS = 100, RESTART_INTERVAL_MS = 1000;
    static final LongAdder handled = new LongAdder();
    static final Map<String, Object> settings = new HashMap<>();
    static String topic;

    static class Member extends Thread {
        volatile boolean stops, hasPartitions;

        @Override
        public void run() {
            try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
                consumer.subscribe(List.of(topic));
                while (!stops) {
                    int count = consumer.poll(Duration.ofMillis(WORK_MS)).count();
                    hasPartitions = !consumer.assignment().isEmpty();
                    Thread.sleep(count * WORK_MS / POLL_RECORDS);
                    handled.add(count);
                }
            } catch (InterruptedException interrupted) {
                throw new IllegalStateException(interrupted);
            }
        }
    }

    static Member startMember() {
        var member = new Member();
        member.start();
        return member;
    }

    public static void main(String[] arguments) throws Exception {
        topic = arguments[1];
        settings.putAll(Map.of("bootstrap.servers", arguments[0], "group.id", "restarts-" + System.nanoTime(), "group.protocol",
            arguments[2], "auto.offset.reset", "earliest", "max.poll.records", POLL_RECORDS, "max.partition.fetch.bytes", 32 << 10));
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        var members = new Member[MEMBERS];
        for (int at = 0; at < MEMBERS; at++) members[at] = startMember();
        for (var member : members) while (!member.hasPartitions) Thread.sleep(10);
        handled.reset();
        long begin = System.nanoTime();
        for (int at = 0; at < MEMBERS; at++) {
            members[at].stops = true;
            members[at].join();
            members[at] = startMember();
            Thread.sleep(RESTART_INTERVAL_MS);
        }
        System.out.println(handled.sum() * 1e9 / (System.nanoTime() - begin));
        Runtime.getRuntime().halt(0);
    }
}
