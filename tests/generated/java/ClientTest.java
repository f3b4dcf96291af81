import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Callable;
import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.*;
import org.openapitools.client.model.*;

/** Tests the Java client of OpenAPI Generator. ../run.py generates it, and runs this program. */
public class ClientTest {
  static final String RUN = System.getenv("RUN");
  static final String TOPIC = "orders-" + RUN;
  static final ApiClient client = new ApiClient();
  static final RecordsApi records = new RecordsApi(client);
  static final TopicsApi topics = new TopicsApi(client);

  public static void main(String[] arguments) throws Exception {
    equal(client.getBasePath(), System.getenv("NODE"));
    if (!System.getenv("PROXY").isEmpty()) {
      client.setBasePath(System.getenv("PROXY"));
    }
    client.setReadTimeout(60_000);
    equal(problem(() -> topics.listTopics(null, null)).getStatus(), 401);
    client.setBearerToken(System.getenv("TOKEN"));
    equal(problem(() -> topics.describeTopic("missing")).getCode(), "UNKNOWN_TOPIC");

    // Each step uses the records of the earlier ones.
    topics();
    publish();
    keys();
    batch();
    search();
    schedule();
    transaction();
    groups();
    subscriptions();
    cluster();
  }

  static void topics() throws Exception {
    var created = topics.createTopic(new NewTopicBody().name(TOPIC).partitions(8).putConfigItem("retention.ms", "7d"));
    equal(created.getConfig().get("retention_ms"), "604800000");
    topics.changeTopic(TOPIC, new TopicChangeBody().putConfigItem("retention.ms", "1h"));
    var described = topics.describeTopic(TOPIC);
    equal(described.getConfig().get("retention_ms"), "3600000");
    equal(described.getPartitions().size(), 8);
    equal(topics.listTopics(null, null).getTopics().stream().anyMatch(line -> line.getName().equals(TOPIC)), true);

    // docs/other-languages.md says that this client omits null, which would reset the setting.
    var reset = new TopicChangeBody().putConfigItem("retention.ms", null);
    equal(topics.changeTopic(TOPIC, reset).getConfig().get("retention_ms"), "3600000");
  }

  static void publish() throws Exception {
    var json = payload("{\"order_id\":101}".getBytes(UTF_8));
    var record = read(records.publish(TOPIC, json, null, null, null, null, null, 0, null, null, null, "application/json"));
    equal(record.getValue(), "{\"order_id\":101}");
    equal(record.getHeaders().contains(new HeaderBody().key("content-type").value("application/json")), true);

    var binary = payload(new byte[] {0, (byte) 0xff, (byte) 0x80});
    equal(read(records.publish(TOPIC, binary, null, null, null, null, null, 0, null, null, null, null)).getValueBase64(), "AP+A");
  }

  static void keys() throws Exception {
    var single = records.publish(TOPIC, payload("paid".getBytes(UTF_8)), null, null, null, null, "Zo%C3%AB", null, null, null, "percent", null);
    var many = records.publishMany(TOPIC, List.of(new NewRecord().key("Zoë").value("sent")), null, null, null);
    var inBatch = many.getOutcomes().get(0).getPublishedBody();
    equal(single.getPartition(), inBatch.getPartition());
    equal(read(single).getKey(), "Zoë");
    equal(read(inBatch).getKey(), "Zoë");
  }

  static void batch() throws Exception {
    var batch = List.of(new NewRecord().value(Map.of("total", 12)), new NewRecord().value("lost").partition(99));
    var response = records.publishManyWithHttpInfo(TOPIC, batch, null, null, null);
    equal(response.getStatusCode(), 207);
    equal(response.getData().getPublished(), 1);
    var outcomes = response.getData().getOutcomes();
    equal(read(outcomes.get(0).getPublishedBody()).getValue(), "{\"total\":12}");
    equal(outcomes.get(1).getProblemBody().getCode(), "UNKNOWN_PARTITION");
  }

  static void search() throws Exception {
    var found = records.search(TOPIC, null, null, null, null, null, "Zoë", "paid", null, null, null, null).getRecords();
    equal(found.size(), 1);
    equal(found.get(0).getValue(), "paid");
    equal(found.get(0).getTruncated(), false);
  }

  static void schedule() throws Exception {
    var api = new ScheduledApi(client);
    var later = payload("later".getBytes(UTF_8));
    var id = api.schedule(TOPIC, later, 60, null, null, null, null, null, null, null, null, null).getScheduledId();
    equal(api.listScheduled(TOPIC, null, null, null, null).getMessages().get(0).getScheduledId(), id);
    api.cancelScheduled(id);
    equal(api.listScheduled(TOPIC, null, null, null, null).getMessages(), List.of());
  }

  static void transaction() throws Exception {
    var api = new TransactionsApi(client);
    var id = "order:17/" + RUN;
    var committed = api.commitTransaction(id, new CommitBody().addRecordsItem(new NewRecord().topic(TOPIC).value("committed")));
    equal(committed.getDuplicate(), false);
    equal(read(committed.getRecords().get(0)).getValue(), "committed");
    equal(api.describeTransaction(id).getTransaction().getState(), "committed");
  }

  static void groups() throws Exception {
    var api = new GroupsApi(client);
    var group = "billing-" + RUN;
    api.setGroupOffsets(group, new OffsetsBody().addOffsetsItem(new OffsetBody().topic(TOPIC).partition(0).offset(1L)));
    var lag = api.describeGroup(group).getPartitions().get(0);
    equal(lag.getCommittedOffset(), 1L);
    equal(lag.getLag(), lag.getHighWatermark() - 1);
  }

  static void subscriptions() throws Exception {
    var api = new SubscriptionsApi(client);
    var name = "hook-" + RUN;
    var body = new NewSubscriptionBody().name(name).topic(TOPIC).endpoint(System.getenv("ENDPOINT")).start("latest");
    equal(api.createSubscription(body).getName(), name);
    equal(api.describeSubscription(name).getTopic(), TOPIC);
    api.deleteSubscription(name);
    equal(problem(() -> api.describeSubscription(name)).getStatus(), 404);
  }

  static void cluster() throws Exception {
    var nodes = new ClusterApi(client).examineCluster(null).getNodes();
    equal(nodes.size(), 1);
    equal(nodes.get(0).getUp(), true);
  }

  static RecordBody read(PublishedBody published) throws ApiException {
    var offset = published.getOffset().toString();
    return records.fetch(TOPIC, published.getPartition(), offset, null, null, null, 10_000L, null, null).getRecords().get(0);
  }

  /** The generated client takes a payload only as a file. */
  static File payload(byte[] content) throws IOException {
    return Files.write(Path.of("payload"), content).toFile();
  }

  static ProblemBody problem(Callable<?> call) throws Exception {
    try {
      throw new AssertionError("got " + call.call() + ", expected a problem document");
    } catch (ApiException error) {
      return ProblemBody.fromJson(error.getResponseBody());
    }
  }

  static void equal(Object actual, Object expected) {
    if (!Objects.equals(actual, expected)) {
      throw new AssertionError("got " + actual + ", expected " + expected);
    }
  }
}
