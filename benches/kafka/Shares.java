import java.time.Duration;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * The members of a new share group accept the records of a topic with one partition. An acceptance counts when commitSync has
 * confirmed it. The measurement begins when each member has accepted its first batch, because joining takes seconds.
 */
class Shares {
    static final Duration POLL_TIMEOUT = Duration.ofMillis(100);
    /** With a kill, each batch takes this time, so that the load leaves the processors to the failover. */
    static final int WORK_MS = 50;
    static final int BEFORE_KILL_MS = 1000;

    final String addresses, topic, group;
    final int batch;
    final CountDownLatch joined, started = new CountDownLatch(1);
    final List<Thread> members = new ArrayList<>();
    /** An acceptance can take effect without a confirmation, so a run ends when all records are handled. */
    final BitSet isHandled = new BitSet(), isAccepted = new BitSet();
    final Pauses deliveries = new Pauses(), confirmations = new Pauses();
    int handled, accepted, batches, repetitions;
    int awaited = Integer.MAX_VALUE;
    volatile boolean stops;

    /** The longest time between two events. */
    static class Pauses {
        long last, longest;

        synchronized void reset() {
            last = System.nanoTime();
            longest = 0;
        }

        synchronized void onEvent() {
            long now = System.nanoTime();
            longest = Math.max(longest, now - last);
            last = now;
        }
    }

    Shares(String addresses, String topic, String group, int workers, int batch) {
        this.addresses = addresses;
        this.topic = topic;
        this.group = group;
        this.batch = batch;
        joined = new CountDownLatch(workers);
    }

    String throughput(int count) throws Exception {
        join(0);
        int acceptedBefore = accepted, batchesBefore = batches;
        if (handled >= count) throw new IllegalArgumentException("the first batches took all " + count + " records");
        System.out.println("measuring");
        long begin = System.nanoTime();
        started.countDown();
        awaitHandled(count);
        double seconds, measured, fetches;
        synchronized (this) {
            seconds = (System.nanoTime() - begin) / 1e9;
            measured = accepted - acceptedBefore;
            fetches = batches - batchesBefore;
        }
        System.out.println("measured");
        stop();
        if (repetitions > 0) throw new IllegalStateException(repetitions + " acceptances were confirmed twice");
        if (measured == 0) throw new IllegalStateException("no acceptance was confirmed");
        return "\"rate\": %s, \"batch\": %s, \"unconfirmed\": %s".formatted(measured / seconds, measured / fetches, count - accepted);
    }

    /** Reads the process id of a node from stdin, kills it, and goes on until `count` further records are handled. */
    String failover(int count) throws Exception {
        join(WORK_MS);
        System.out.println("joined");
        var node = ProcessHandle.of(Long.parseLong(Loads.INPUT.readLine())).orElseThrow();
        started.countDown();
        Thread.sleep(BEFORE_KILL_MS);
        int end;
        synchronized (this) {
            end = handled + count;
            deliveries.reset();
            confirmations.reset();
            node.destroyForcibly();
        }
        awaitHandled(end);
        // A pause that has not ended counts too.
        confirmations.onEvent();
        stop();
        return "\"delivery_pause\": %s, \"confirmation_pause\": %s".formatted(deliveries.longest / 1e6, confirmations.longest / 1e6);
    }

    void join(int workMs) throws Exception {
        Loads.configure(addresses, new ConfigResource(ConfigResource.Type.GROUP, group), "share.auto.offset.reset", "earliest");
        for (long left = joined.getCount(); left > 0; left--) members.add(new Thread(() -> work(workMs)));
        members.forEach(Thread::start);
        joined.await();
    }

    void stop() throws InterruptedException {
        stops = true;
        for (var member : members) member.join();
    }

    void work(int workMs) {
        // A strict limit costs Kafka more, and is needed only for batches that are smaller than those of the producer.
        Map<String, Object> settings = Map.of("bootstrap.servers", addresses, "group.id", group, "max.poll.records", batch,
            "share.acknowledgement.mode", "explicit", "share.acquire.mode", batch < 100 ? "record_limit" : "batch_optimized");
        try (var consumer = new KafkaShareConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(topic));
            for (boolean hasJoined = false; !stops; ) {
                var records = consumer.poll(POLL_TIMEOUT);
                if (records.isEmpty()) continue;
                deliveries.onEvent();
                if (workMs > 0) Thread.sleep(workMs);
                records.forEach(record -> consumer.acknowledge(record, AcknowledgeType.ACCEPT));
                var errors = consumer.commitSync().values();
                count(records, !errors.isEmpty() && errors.stream().allMatch(Optional::isEmpty));
                if (!hasJoined) {
                    hasJoined = true;
                    joined.countDown();
                    started.await();
                }
            }
        } catch (InterruptedException interrupted) {
            throw new IllegalStateException(interrupted);
        }
    }

    synchronized void count(ConsumerRecords<byte[], byte[]> records, boolean isConfirmed) {
        if (isConfirmed) {
            confirmations.onEvent();
            batches++;
        }
        for (var record : records) {
            int offset = Math.toIntExact(record.offset());
            if (!isHandled.get(offset)) handled++;
            isHandled.set(offset);
            if (!isConfirmed) continue;
            if (isAccepted.get(offset)) repetitions++;
            else accepted++;
            isAccepted.set(offset);
        }
        if (handled >= awaited) notifyAll();
    }

    synchronized void awaitHandled(int count) throws InterruptedException {
        awaited = count;
        while (handled < count) wait();
    }
}
