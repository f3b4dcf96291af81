import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.JsonNodeFactory;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Base64;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.avro.Conversions;
import org.apache.avro.LogicalTypes;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericData;
import org.apache.avro.generic.GenericFixed;
import org.apache.avro.generic.GenericRecord;

/** Random values of a schema, and the JSON that Flotilla's manual promises for them. */
class Values {
    /** The fast reader resolves a schema against itself, which can choose another branch of a union. */
    static final GenericData DATA = new GenericData().setFastReaderEnabled(false);

    private static final JsonNodeFactory NODES = JsonNodeFactory.instance;
    private static final Conversions.DecimalConversion DECIMALS = new Conversions.DecimalConversion();
    private static final String[] CHARACTERS = {"a", "Z", "7", " ", "\"", "\\", "\n", "\0", "\u001f", "\u007f", "é", "語", "😀", "{"};
    private static final double[] SPECIAL = {0.0, -0.0, 1.0, 0.1, 1e21, Double.NaN, Double.POSITIVE_INFINITY, Double.NEGATIVE_INFINITY};
    private static final int DEPTH_MAX = 12;

    /** Whether the JSON could also stand for another branch of some union. */
    boolean isAmbiguous;

    private final Random random;

    /** The value does not end, as with a record that contains itself, or there is none, as with an empty union. */
    static class Endless extends Exception {}

    Values(Random random) {
        this.random = random;
    }

    Object generate(Schema schema, int depth) throws Endless {
        if (depth > DEPTH_MAX) {
            throw new Endless();
        }
        if (schema.getLogicalType() instanceof LogicalTypes.Decimal decimal) {
            BigInteger unscaled = new BigInteger(random.nextInt(140), random).mod(BigInteger.TEN.pow(decimal.getPrecision()));
            var number = new BigDecimal(random.nextBoolean() ? unscaled : unscaled.negate(), decimal.getScale());
            return schema.getType() == Schema.Type.FIXED ? DECIMALS.toFixed(number, schema, decimal) : DECIMALS.toBytes(number, schema, decimal);
        }
        int count = depth > 4 ? 0 : random.nextInt(4);
        boolean isSpecial = random.nextInt(4) == 0;
        switch (schema.getType()) {
            case BOOLEAN:
                return random.nextBoolean();
            case INT:
                return isSpecial ? Integer.MIN_VALUE - random.nextInt(2) : random.nextInt() >> random.nextInt(32);
            case LONG:
                return isSpecial ? Long.MIN_VALUE - random.nextInt(2) : random.nextLong() >> random.nextInt(64);
            case FLOAT:
                float single = Float.intBitsToFloat(random.nextInt());
                return isSpecial || Float.isNaN(single) ? (float) SPECIAL[random.nextInt(SPECIAL.length)] : single;
            case DOUBLE:
                double number = Double.longBitsToDouble(random.nextLong());
                return isSpecial || Double.isNaN(number) ? SPECIAL[random.nextInt(SPECIAL.length)] : number;
            case BYTES:
                return ByteBuffer.wrap(bytes(random.nextInt(isSpecial ? 200 : 6)));
            case STRING:
                return text(random.nextInt(isSpecial ? 100 : 6));
            case FIXED:
                return new GenericData.Fixed(schema, bytes(schema.getFixedSize()));
            case ENUM:
                return new GenericData.EnumSymbol(schema, pick(schema.getEnumSymbols()));
            case ARRAY:
                List<Object> items = new ArrayList<>();
                for (int index = 0; index < count; index++) {
                    items.add(generate(schema.getElementType(), depth + 1));
                }
                return items;
            case MAP:
                Map<String, Object> entries = new LinkedHashMap<>();
                for (int index = 0; index < count; index++) {
                    entries.put(text(index), generate(schema.getValueType(), depth + 1));
                }
                return entries;
            case RECORD:
                GenericRecord record = new GenericData.Record(schema);
                for (Schema.Field field : schema.getFields()) {
                    record.put(field.pos(), generate(field.schema(), depth + 1));
                }
                return record;
            case UNION:
                Schema branch = pick(schema.getTypes());
                Object value = generate(branch, depth + 1);
                JsonNode json = toJson(branch, value);
                boolean isWrapped = hasWrapper(schema, branch);
                isAmbiguous |= !isWrapped && schema.getTypes().stream().anyMatch(other -> other != branch && canTake(other, json));
                return value;
            default:
                return null;
        }
    }

    static JsonNode toJson(Schema schema, Object value) {
        switch (schema.getType()) {
            case BOOLEAN:
                return NODES.booleanNode((Boolean) value);
            case INT, LONG:
                return NODES.numberNode(((Number) value).longValue());
            case FLOAT:
                return Float.isFinite((Float) value) ? NODES.numberNode((Float) value) : NODES.textNode(value.toString());
            case DOUBLE:
                return Double.isFinite((Double) value) ? NODES.numberNode((Double) value) : NODES.textNode(value.toString());
            case STRING, ENUM:
                return NODES.textNode(value.toString());
            case BYTES:
                byte[] bytes = new byte[((ByteBuffer) value).remaining()];
                ((ByteBuffer) value).duplicate().get(bytes);
                return bytesToJson(schema, bytes);
            case FIXED:
                return bytesToJson(schema, ((GenericFixed) value).bytes());
            case ARRAY:
                ArrayNode items = NODES.arrayNode();
                ((List<?>) value).forEach(item -> items.add(toJson(schema.getElementType(), item)));
                return items;
            case MAP:
                ObjectNode entries = NODES.objectNode();
                ((Map<?, ?>) value).forEach((key, item) -> entries.set(key.toString(), toJson(schema.getValueType(), item)));
                return entries;
            case RECORD:
                ObjectNode fields = NODES.objectNode();
                schema.getFields().forEach(field -> fields.set(field.name(), toJson(field.schema(), ((GenericRecord) value).get(field.pos()))));
                return fields;
            case UNION:
                Schema branch = schema.getTypes().get(DATA.resolveUnion(schema, value));
                JsonNode json = toJson(branch, value);
                return hasWrapper(schema, branch) ? NODES.objectNode().set(branch.getFullName(), json) : json;
            default:
                return NODES.nullNode();
        }
    }

    private static boolean hasWrapper(Schema union, Schema branch) {
        return union.getTypes().stream().anyMatch(other -> other != branch && resembles(branch, other));
    }

    /** Whether the JSON of a named branch could be taken for that of another branch. */
    private static boolean resembles(Schema branch, Schema other) {
        return switch (branch.getType()) {
            case RECORD -> switch (other.getType()) {
                case MAP -> true;
                case RECORD -> fieldNames(branch).equals(fieldNames(other)) || fieldNames(branch).equals(Set.of(other.getFullName()));
                case ENUM, FIXED -> fieldNames(branch).equals(Set.of(other.getFullName()));
                default -> false;
            };
            case ENUM -> switch (other.getType()) {
                case STRING, BYTES -> true;
                case ENUM -> branch.getEnumSymbols().stream().anyMatch(other::hasEnumSymbol);
                case FLOAT, DOUBLE -> branch.hasEnumSymbol("NaN") || branch.hasEnumSymbol("Infinity");
                default -> false;
            };
            case FIXED -> switch (other.getType()) {
                case STRING, BYTES, ENUM -> true;
                case FIXED -> branch.getFixedSize() == other.getFixedSize() || isDecimal(branch) || isDecimal(other);
                default -> false;
            };
            default -> false;
        };
    }

    private static Set<String> fieldNames(Schema record) {
        return record.getFields().stream().map(Schema.Field::name).collect(Collectors.toSet());
    }

    private static boolean isDecimal(Schema schema) {
        return schema.getLogicalType() instanceof LogicalTypes.Decimal;
    }

    private static JsonNode bytesToJson(Schema schema, byte[] bytes) {
        if (schema.getLogicalType() instanceof LogicalTypes.Decimal decimal) {
            return NODES.textNode(DECIMALS.fromBytes(ByteBuffer.wrap(bytes), schema, decimal).toPlainString());
        }
        return NODES.textNode(Base64.getEncoder().encodeToString(bytes));
    }

    private static boolean canTake(Schema branch, JsonNode json) {
        return switch (branch.getType()) {
            case INT, LONG -> json.isIntegralNumber();
            case FLOAT, DOUBLE -> json.isFloatingPointNumber() || json.asText().matches("NaN|-?Infinity");
            case STRING, BYTES, FIXED, ENUM -> json.isTextual();
            case RECORD, MAP -> json.isObject();
            default -> false;
        };
    }

    private <T> T pick(List<T> choices) throws Endless {
        if (choices.isEmpty()) {
            throw new Endless();
        }
        return choices.get(random.nextInt(choices.size()));
    }

    private byte[] bytes(int size) {
        byte[] bytes = new byte[size];
        random.nextBytes(bytes);
        return bytes;
    }

    private String text(int length) {
        var text = new StringBuilder();
        for (int index = 0; index < length; index++) {
            text.append(CHARACTERS[random.nextInt(CHARACTERS.length)]);
        }
        return text.toString();
    }
}
