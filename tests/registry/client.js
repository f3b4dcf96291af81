// Confluent's client for Node.js, and that of KafkaJS. `run` describes the arguments.
const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const confluent = require("@confluentinc/schemaregistry");
const kafkajs = require("@kafkajs/confluent-schema-registry");

const [url, key, directory] = process.argv.slice(2);
const { VALUE } = confluent.SerdeType;
const ORDER = { id: 7, customer: "Lovelace" };
const avro = readFileSync("order.avsc", "utf8");
const ofPython = (name) => readFileSync(`${directory}/${name}`);

// It has an empty cache.
function client() {
  const basicAuthCredentials = { credentialsSource: "USER_INFO", userInfo: `node:${key}` };
  return new confluent.SchemaRegistryClient({ baseURLs: [url], basicAuthCredentials });
}

async function useAvro() {
  const decode = async (...record) => ({ ...(await new confluent.AvroDeserializer(client(), VALUE, {}).deserialize(...record)) });
  assert.deepEqual(await decode("avro", ofPython("avro")), ORDER);
  await client().register("node-value", { schemaType: "AVRO", schema: avro }, false);
  const latest = { useLatestVersion: true };
  assert.deepEqual(await new confluent.AvroSerializer(client(), VALUE, latest).serialize("node", ORDER), ofPython("avro"));

  const headers = {};
  const inHeader = { autoRegisterSchemas: true, schemaIdSerializer: confluent.HeaderSchemaIdSerializer };
  const payload = await new confluent.AvroSerializer(client(), VALUE, inHeader).serialize("node-header", ORDER, headers);
  assert.deepEqual(await decode("node-header", payload, headers), ORDER);
}

async function useJson() {
  const decode = (topic, payload) => new confluent.JsonDeserializer(client(), VALUE, { validate: true }).deserialize(topic, payload);
  assert.deepEqual(await decode("json", ofPython("json")), ORDER);
  const serializer = new confluent.JsonSerializer(client(), VALUE, { autoRegisterSchemas: true });
  assert.deepEqual(await decode("node-json", await serializer.serialize("node-json", ORDER)), ORDER);
}

// The client has no generated code here: it takes the descriptors from the registry, and registers them again.
async function useProtobuf() {
  const deserializer = new confluent.ProtobufDeserializer(client(), VALUE, {});
  const order = await deserializer.deserialize("protobuf", ofPython("protobuf"));
  assert.deepEqual([order.id, order.items[0].labels.color, order.payment.value.name], [7n, "red", "Ada"]);
  const schema = await client().getLatestSchemaMetadata("protobuf-value", "serialized");
  const file = await deserializer.toFileDesc(client(), schema);
  const serializer = new confluent.ProtobufSerializer(client(), VALUE, { autoRegisterSchemas: true });
  serializer.registry.add(file.messages[1]);
  const payload = await serializer.serialize("node-protobuf", order);
  assert.deepEqual(await deserializer.deserialize("node-protobuf", payload), order);
}

async function administer() {
  const incompatible = { schema: '"string"' };
  assert.equal(await client().testSubjectCompatibility("node-value", incompatible), false);
  await assert.rejects(client().register("node-value", incompatible, false), { status: 409, errorCode: 409 });
  await client().updateConfig("node-value", { compatibility: "NONE" });
  assert.equal(await client().getCompatibility("node-value"), "NONE");
  await client().register("node-value", incompatible, false);
  assert.equal(await client().getVersion("node-value", incompatible, false, false), 2);
  assert.deepEqual(await client().deleteSubject("node-value", false), [1, 2]);
}

async function useKafkaJs() {
  const registry = () => new kafkajs.SchemaRegistry({ host: url, auth: { username: "kafkajs", password: key } });
  for (const name of ["avro", "json"]) {
    assert.deepEqual({ ...(await registry().decode(ofPython(name))) }, ORDER);
  }
  const { id } = await registry().register({ type: kafkajs.SchemaType.AVRO, schema: avro }, { subject: "kafkajs-value" });
  assert.equal(await registry().getLatestSchemaId("kafkajs-value"), id);
  assert.deepEqual(await registry().encode(id, ORDER), ofPython("avro"));

  const item = { type: kafkajs.SchemaType.PROTOBUF, schema: readFileSync("shop/item.proto", "utf8") };
  const registered = await registry().register(item, { subject: "kafkajs-item" });
  assert.equal((await registry().decode(await registry().encode(registered.id, { name: "rope" }))).name, "rope");
}

async function main() {
  for (const step of [useAvro, useJson, useProtobuf, administer, useKafkaJs]) {
    await step();
  }
  console.log("Node.js: passed");
}

main();
