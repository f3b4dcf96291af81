//go:build generated

package generated

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	api "github.com/GIT_USER_ID/GIT_REPO_ID"
)

var (
	run   = os.Getenv("RUN")
	topic = "orders-" + run
	ctx   = context.WithValue(context.Background(), api.ContextAccessToken, os.Getenv("TOKEN"))
)

func TestClient(t *testing.T) {
	configuration := api.NewConfiguration()
	equal(t, configuration.Servers[0].URL, os.Getenv("NODE"))
	if proxy := os.Getenv("PROXY"); proxy != "" {
		configuration.Servers[0].URL = proxy
	}
	client := api.NewAPIClient(configuration)
	// Each step uses the records of the earlier ones.
	for _, step := range []func(*testing.T, *api.APIClient){
		topics, publish, keys, batch, search, schedule, transaction, groups, subscriptions, cluster, problems,
	} {
		step(t, client)
	}
}

func topics(t *testing.T, client *api.APIClient) {
	body := api.NewNewTopicBody(topic)
	body.SetPartitions(8)
	body.SetConfig(map[string]string{"retention.ms": "7d"})
	created, _, err := client.TopicsAPI.CreateTopic(ctx).NewTopicBody(*body).Execute()
	check(t, err)
	equal(t, created.Config["retention_ms"], "604800000")

	change := api.NewTopicChangeBody()
	change.SetConfig(map[string]*string{"retention.ms": api.PtrString("1h")})
	_, _, err = client.TopicsAPI.ChangeTopic(ctx, topic).TopicChangeBody(*change).Execute()
	check(t, err)
	described, _, err := client.TopicsAPI.DescribeTopic(ctx, topic).Execute()
	check(t, err)
	equal(t, described.Config["retention_ms"], "3600000")
	equal(t, len(described.Partitions), 8)

	change.SetConfig(map[string]*string{"retention.ms": nil})
	reset, _, err := client.TopicsAPI.ChangeTopic(ctx, topic).TopicChangeBody(*change).Execute()
	check(t, err)
	equal(t, reset.Config["retention_ms"] == "3600000", false)

	listed, _, err := client.TopicsAPI.ListTopics(ctx).Execute()
	check(t, err)
	equal(t, slices.ContainsFunc(listed.Topics, func(line api.TopicLine) bool { return line.Name == topic }), true)
}

func publish(t *testing.T, client *api.APIClient) {
	request := client.RecordsAPI.Publish(ctx, topic).FlotillaPartition(0)
	text, _, err := request.Body(payload(t, `{"order_id":101}`)).FlotillaContentType("application/json").Execute()
	check(t, err)
	equal(t, len(text.Warnings), 0)
	record := read(t, client, text)
	equal(t, record.GetValue(), `{"order_id":101}`)
	equal(t, slices.ContainsFunc(record.Headers, func(header api.HeaderBody) bool {
		return header.Key == "content-type" && header.GetValue() == "application/json"
	}), true)

	binary, _, err := request.Body(payload(t, "\x00\xff\x80")).Execute()
	check(t, err)
	equal(t, read(t, client, binary).GetValueBase64(), "AP+A")
}

func keys(t *testing.T, client *api.APIClient) {
	single, _, err := client.RecordsAPI.Publish(ctx, topic).Body(payload(t, "paid")).
		FlotillaEncoding("percent").FlotillaKey("Zo%C3%AB").Execute()
	check(t, err)
	record := api.NewRecord{Value: "sent"}
	record.SetKey("Zoë")
	many, _, err := client.RecordsAPI.PublishMany(ctx, topic).NewRecord([]api.NewRecord{record}).Execute()
	check(t, err)
	inBatch := many.Outcomes[0].PublishedBody
	equal(t, single.Partition, inBatch.Partition)
	equal(t, read(t, client, single).GetKey(), "Zoë")
	equal(t, read(t, client, inBatch).GetKey(), "Zoë")
}

func batch(t *testing.T, client *api.APIClient) {
	records := []api.NewRecord{{Value: map[string]int{"total": 12}}, {Value: "lost"}}
	records[1].SetPartition(99)
	result, response, err := client.RecordsAPI.PublishMany(ctx, topic).NewRecord(records).Execute()
	check(t, err)
	equal(t, response.StatusCode, 207)
	equal(t, result.Published, 1)
	equal(t, read(t, client, result.Outcomes[0].PublishedBody).GetValue(), `{"total":12}`)
	equal(t, result.Outcomes[1].ProblemBody.Code, "UNKNOWN_PARTITION")
}

func search(t *testing.T, client *api.APIClient) {
	found, _, err := client.RecordsAPI.Search(ctx, topic).Key("Zoë").Text("paid").Execute()
	check(t, err)
	equal(t, len(found.Records), 1)
	equal(t, found.Records[0].GetValue(), "paid")
	equal(t, found.Records[0].Truncated, false)
}

func schedule(t *testing.T, client *api.APIClient) {
	scheduled, _, err := client.ScheduledAPI.Schedule(ctx, topic).Body(payload(t, "later")).XKBScheduledMinutes(60).Execute()
	check(t, err)
	list := client.ScheduledAPI.ListScheduled(ctx).Topic(topic)
	waiting, _, err := list.Execute()
	check(t, err)
	equal(t, waiting.Messages[0].ScheduledId, scheduled.ScheduledId)
	_, err = client.ScheduledAPI.CancelScheduled(ctx, scheduled.ScheduledId).Execute()
	check(t, err)
	waiting, _, err = list.Execute()
	check(t, err)
	equal(t, len(waiting.Messages), 0)
}

func transaction(t *testing.T, client *api.APIClient) {
	record := api.NewRecord{Value: "committed"}
	record.SetTopic(topic)
	id := "order:17/" + run
	committed, _, err := client.TransactionsAPI.CommitTransaction(ctx, id).
		CommitBody(api.CommitBody{Records: []api.NewRecord{record}}).Execute()
	check(t, err)
	equal(t, committed.Duplicate, false)
	equal(t, read(t, client, &committed.Records[0]).GetValue(), "committed")
	described, _, err := client.TransactionsAPI.DescribeTransaction(ctx, id).Execute()
	check(t, err)
	equal(t, described.Transaction.State, "committed")
}

func groups(t *testing.T, client *api.APIClient) {
	group := "billing-" + run
	offsets := api.OffsetsBody{Offsets: []api.OffsetBody{{Topic: topic, Partition: 0, Offset: 1}}}
	_, err := client.GroupsAPI.SetGroupOffsets(ctx, group).OffsetsBody(offsets).Execute()
	check(t, err)
	described, _, err := client.GroupsAPI.DescribeGroup(ctx, group).Execute()
	check(t, err)
	lag := described.Partitions[0]
	equal(t, lag.GetCommittedOffset(), int64(1))
	equal(t, lag.GetLag(), lag.GetHighWatermark()-1)
}

func subscriptions(t *testing.T, client *api.APIClient) {
	name := "hook-" + run
	body := api.NewSubscriptionBody{Name: name, Topic: topic, Endpoint: api.PtrString(os.Getenv("ENDPOINT"))}
	body.SetStart("latest")
	created, _, err := client.SubscriptionsAPI.CreateSubscription(ctx).NewSubscriptionBody(body).Execute()
	check(t, err)
	equal(t, created.Name, name)
	described, _, err := client.SubscriptionsAPI.DescribeSubscription(ctx, name).Execute()
	check(t, err)
	equal(t, described.Topic, topic)
	_, err = client.SubscriptionsAPI.DeleteSubscription(ctx, name).Execute()
	check(t, err)
	_, _, err = client.SubscriptionsAPI.DescribeSubscription(ctx, name).Execute()
	equal(t, problem(t, err).Status, 404)
}

func cluster(t *testing.T, client *api.APIClient) {
	status, _, err := client.ClusterAPI.ExamineCluster(ctx).Execute()
	check(t, err)
	equal(t, len(status.Nodes), 1)
	equal(t, status.Nodes[0].Up, true)
}

func problems(t *testing.T, client *api.APIClient) {
	_, _, err := client.TopicsAPI.DescribeTopic(ctx, "missing").Execute()
	equal(t, problem(t, err).Code, "UNKNOWN_TOPIC")
	_, _, err = client.TopicsAPI.ListTopics(context.Background()).Execute()
	equal(t, problem(t, err).Status, 401)
}

func read(t *testing.T, client *api.APIClient, published *api.PublishedBody) *api.RecordBody {
	t.Helper()
	fetched, _, err := client.RecordsAPI.Fetch(ctx, topic).Partition(published.Partition).
		Offset(strconv.FormatInt(published.Offset, 10)).WaitMs(10_000).Execute()
	check(t, err)
	return &fetched.Records[0]
}

// The generated client takes a payload only as a file.
func payload(t *testing.T, content string) *os.File {
	t.Helper()
	path := filepath.Join(t.TempDir(), "payload")
	check(t, os.WriteFile(path, []byte(content), 0o600))
	file, err := os.Open(path)
	check(t, err)
	t.Cleanup(func() { file.Close() })
	return file
}

func problem(t *testing.T, err error) api.ProblemBody {
	t.Helper()
	var failure *api.GenericOpenAPIError
	if errors.As(err, &failure) {
		if body, ok := failure.Model().(api.ProblemBody); ok {
			return body
		}
	}
	t.Fatalf("got %v, want a problem document", err)
	return api.ProblemBody{}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}
