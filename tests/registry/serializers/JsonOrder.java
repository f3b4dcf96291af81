import io.confluent.kafka.schemaregistry.annotations.Schema;
import io.confluent.kafka.schemaregistry.annotations.SchemaReference;
import java.util.List;

/** A class gets a JSON Schema with references only from this annotation. */
@Schema(value = JsonOrder.SCHEMA, refs = @SchemaReference(name = "item.json", subject = "shop/item.json"))
public record JsonOrder(long id, List<Item> items) {
    static final String ITEM_SCHEMA = """
        {"title": "shop.Item", "type": "object", "properties": {"name": {"type": "string"}}, "required": ["name"]}""";
    static final String SCHEMA = """
        {"title": "shop.Order", "type": "object",
         "properties": {"id": {"type": "integer"}, "items": {"type": "array", "items": {"$ref": "item.json"}}}}""";

    public record Item(String name) {}
}
