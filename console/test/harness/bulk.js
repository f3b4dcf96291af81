/** `shape` has further fields of the request that creates each topic. */
export async function createManyTopics(cluster, topics, shape) {
  const names = Array.from({ length: topics }, (_, index) => `events-${index}`);
  const creators = Array.from({ length: 8 }, async () => {
    while (names.length > 0) await cluster.call('POST', '/v1/topics', { name: names.pop(), ...shape });
  });
  await Promise.all(creators);
}

const BATCH_RECORDS = 10_000;

/** Creates a topic with six partitions. Record N has the key `key-N` and a JSON value of about 100 bytes. */
export async function publishDistinctKeys(cluster, topic, records) {
  await cluster.createTopic(topic, 6);
  for (let start = 0; start < records; start += BATCH_RECORDS) {
    const ids = Array.from({ length: BATCH_RECORDS }, (_, index) => start + index);
    await cluster.publish(
      topic,
      ids.map((id) => ({
        key: `key-${id}`,
        value: {
          id,
          total: id % 997,
          status: 'paid',
          note: `order ${id} of customer ${id % 5_003}, sent by parcel`,
        },
      })),
    );
  }
}
