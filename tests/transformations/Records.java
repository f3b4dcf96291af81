import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.connect.data.Date;
import org.apache.kafka.connect.data.Decimal;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaBuilder;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.data.Time;
import org.apache.kafka.connect.data.Timestamp;
import org.apache.kafka.connect.source.SourceRecord;

/** The records that the chains get. Those of changes have the shape of Debezium's, with a shorter {@code source}. */
final class Records {
    private static final String TOPIC = "shop.public.orders_1";
    private static final Schema KEY = SchemaBuilder.struct().name(TOPIC + ".Key")
            .field("id", SchemaBuilder.int32().defaultValue(0).build()).build();
    private static final Schema ROW = SchemaBuilder.struct().name(TOPIC + ".Value").optional()
            .field("id", SchemaBuilder.int32().defaultValue(0).build())
            .field("item", Schema.OPTIONAL_STRING_SCHEMA)
            .field("state", SchemaBuilder.string().optional().defaultValue("new").build())
            .build();
    private static final Schema SOURCE = SchemaBuilder.struct().name("io.debezium.connector.postgresql.Source").version(1)
            .field("table", Schema.STRING_SCHEMA)
            .field("snapshot", SchemaBuilder.string().optional().defaultValue("false").build())
            .build();
    private static final Schema TRANSACTION = SchemaBuilder.struct().name("event.block").optional()
            .field("id", Schema.STRING_SCHEMA).build();
    private static final Schema ENVELOPE = SchemaBuilder.struct().name(TOPIC + ".Envelope").version(2)
            .field("before", ROW).field("after", ROW).field("source", SOURCE).field("transaction", TRANSACTION)
            .field("op", Schema.STRING_SCHEMA).build();
    private static final Schema POINT = SchemaBuilder.struct().name("point").doc("A point").optional()
            .field("x", Schema.FLOAT64_SCHEMA)
            .field("y.z", SchemaBuilder.int32().optional().defaultValue(9).build())
            .build();
    private static final Schema TYPES = SchemaBuilder.struct().name("types").version(3).parameter("kept", "yes").optional()
            .field("flag", Schema.OPTIONAL_BOOLEAN_SCHEMA)
            .field("small", SchemaBuilder.int16().optional().defaultValue((short) 5).build())
            .field("big", Schema.OPTIONAL_INT64_SCHEMA)
            .field("real", Schema.OPTIONAL_FLOAT32_SCHEMA)
            .field("double", Schema.OPTIONAL_FLOAT64_SCHEMA)
            .field("price", Decimal.builder(8).optional().build())
            .field("text", SchemaBuilder.string().name("io.debezium.data.Json").optional().build())
            .field("day", Date.builder().optional().build())
            .field("time", Time.builder().optional().build())
            .field("at", Timestamp.builder().optional().build())
            .field("tags", SchemaBuilder.array(Schema.OPTIONAL_STRING_SCHEMA).optional().build())
            .field("point", POINT)
            .build();
    private static final Schema BINARY = SchemaBuilder.struct()
            .field("data", Schema.OPTIONAL_BYTES_SCHEMA)
            .field("pairs", SchemaBuilder.map(Schema.STRING_SCHEMA, Schema.OPTIONAL_STRING_SCHEMA).optional().build())
            .build();
    private static final Schema CORNER = SchemaBuilder.struct().name("shapes.Corner").version(1).doc("A corner")
            .field("x", Schema.FLOAT64_SCHEMA).optional().build();
    private static final Schema DEFAULTS = SchemaBuilder.struct().name("shop.Defaults")
            .field("tiny", SchemaBuilder.int8().defaultValue((byte) -1).build())
            .field("flag", SchemaBuilder.bool().optional().defaultValue(true).build())
            .field("ratio", SchemaBuilder.float64().optional().defaultValue(0.5).build())
            .field("price", Decimal.builder(2).parameter("connect.decimal.precision", "9").optional()
                    .defaultValue(new BigDecimal("-1.50")).build())
            .field("day", Date.builder().defaultValue(new java.util.Date(0)).build())
            .field("first", CORNER)
            .field("others", SchemaBuilder.array(CORNER).build())
            .field("unnamed", SchemaBuilder.struct().field("a", Schema.INT32_SCHEMA).build())
            .field("other", SchemaBuilder.struct().field("b", Schema.STRING_SCHEMA).build())
            .build();

    private Records() {}

    /** New objects each time, because transformations change headers in place. */
    static Map<String, SourceRecord> all() {
        Map<String, SourceRecord> records = new LinkedHashMap<>();
        Struct key = new Struct(KEY).put("id", 7);
        Struct row = struct(ROW, 7, "pen \"ü\"\n\u001f", null);
        records.put("insert", record(TOPIC, key, change("c", null, row)));
        records.put("update", record(TOPIC, key, change("u", row, struct(ROW, 7, null, "paid"))));
        records.put("delete", record(TOPIC, key, change("d", struct(ROW, 7, null, null), null)));
        records.put("tombstone", record(TOPIC, key, null));
        records.put("truncate", record(TOPIC, null, change("t", null, null)));
        Schema server = SchemaBuilder.struct().name("ServerNameKey").field("serverName", Schema.STRING_SCHEMA).build();
        Schema beat = SchemaBuilder.struct().name("Heartbeat").field("ts_ms", Schema.INT64_SCHEMA).build();
        records.put("heartbeat", record("__debezium-heartbeat.shop", struct(server, "shop"), struct(beat, 5L)));

        records.put("usual", record("types", key, struct(TYPES, true, (short) 300, 42L, 1.1f, 1234.5, new BigDecimal("12.50000000"),
                "17", at("2024-02-29T00:00:00Z"), at("1970-01-01T12:30:45.123Z"), at("2024-02-29T12:30:45.123Z"),
                Arrays.asList("a\"b", null), struct(POINT, 1.0, null))));
        records.put("extreme", record("types", key, struct(TYPES, false, (short) -129, Long.MIN_VALUE + 1, 3.4e38f, -1.5e-4,
                new BigDecimal("-123456789012345678901234.99999999"), "-300", at("1500-03-10T00:00:00Z"),
                at("1970-01-01T00:00:00Z"), at("2100-03-01T00:00:00Z"), List.of(), struct(POINT, 1e7, 2))));
        records.put("odd", record("types", key, struct(TYPES, true, (short) 0, 0L, Float.NaN, Double.NEGATIVE_INFINITY,
                new BigDecimal("0.00000012"), " 1.5e3f", at("1969-12-31T00:00:00Z"), at("1970-01-01T23:59:59.999Z"),
                at("+12024-01-01T00:00:00.001Z"), List.of("x"), struct(POINT, 0.001, 0))));
        records.put("nulls", record("types", key, new Struct(TYPES)));
        records.put("binary", record("binary", key,
                struct(BINARY, ByteBuffer.wrap("raw".getBytes(StandardCharsets.UTF_8)), Map.of("a", "1"))));
        records.put("empty", record("binary", key, new Struct(BINARY)));
        records.put("defaults", record("defaults", key, struct(DEFAULTS, (byte) 3, null, null, null, at("2024-02-29T00:00:00Z"), null,
                Arrays.asList(struct(CORNER, 1.0), null), struct(DEFAULTS.field("unnamed").schema(), 1),
                struct(DEFAULTS.field("other").schema(), "b".repeat(70) + "\t"))));
        records.put("placed", new SourceRecord(null, null, "placed", 3, KEY, key, KEY, key, 1_700_000_000_000L));

        Map<String, Object> inner = new LinkedHashMap<>(Map.of("deep", Map.of("a", 1L)));
        inner.put("none", null);
        Map<String, Object> object = new LinkedHashMap<>();
        object.put("id", 300L);
        object.put("item", "12");
        object.put("price", 1.5);
        object.put("tags", List.of(1L, 2L));
        object.put("inner", inner);
        object.put("gone", null);
        records.put("json", new SourceRecord(null, null, "json", null, null, Map.of("id", 300L), null, object));
        records.put("json-tombstone", new SourceRecord(null, null, "json", null, null, Map.of("id", 300L), null, null));
        return records;
    }

    private static Struct change(String operation, Struct before, Struct after) {
        Struct transaction = operation.equals("u") ? struct(TRANSACTION, "5:6") : null;
        return struct(ENVELOPE, before, after, struct(SOURCE, "orders_1", null), transaction, operation);
    }

    private static Struct struct(Schema schema, Object... values) {
        Struct struct = new Struct(schema);
        for (int place = 0; place < values.length; place++) {
            struct.put(schema.fields().get(place), values[place]);
        }
        return struct;
    }

    private static SourceRecord record(String topic, Struct key, Struct value) {
        return new SourceRecord(null, null, topic, null, key == null ? null : key.schema(), key,
                value == null ? null : value.schema(), value);
    }

    private static java.util.Date at(String time) {
        return java.util.Date.from(Instant.parse(time));
    }
}
