"""Lists a public API as lines, so that a compatible change only adds lines.

Only the lines that begin with `use` contain paths. All others name a type by its last name, so it can move between modules
and crates.
"""

from collections.abc import Callable, Iterator

from rustdoc import INTERNAL, Json, RustdocError
from signatures import Signatures, variant_of

# The start of lines for types that can never get another field or variant.
EXHAUSTIVE = "exhaustive "
# Generated messages grow with the proto files, which have their own contract. They are named, but not listed.
GENERATED = [("flotilla_protocol", "v1"), ("flotilla_protocol", "internal", "v1")]
# Types with another name since the release, and their released name. The lines with `use` still check every exported name.
RENAMED = {("flotilla_batch", "RecordError"): "RecordFault"}
# The compiler implements these traits, and stable Rust cannot name them.
UNSTABLE_TRAITS = {"Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"}

# The kind of an item, and the path of its definition.
Key = tuple[str, tuple[str, ...]]


def list_api(libraries: list[str], document: Callable[[str], Json | None]) -> list[str]:
    """Lists what the libraries export, and all types of the workspace that this mentions."""
    api = Api(document)
    lines: list[str] = []
    for library in libraries:
        found = api.find(("module", (library,)))
        if found is None:
            raise RustdocError(f"{library} is not a crate of this workspace")
        lines.extend(api.exports(library, *found))
    while api.pending:
        key = api.pending.pop()
        if found := api.find(key):
            crate, item = found
            lines.extend(crate.describe({**item, "name": name_of(key)}))
    return sorted(lines)


def name_of(key: Key) -> str:
    _, path = key
    return RENAMED.get((path[0], path[-1]), path[-1])


class Api:
    """Follows exports and types from crate to crate."""

    def __init__(self, document: Callable[[str], Json | None]) -> None:
        self.document = document
        self.crates: dict[str, Crate | None] = {}
        self.seen: set[Key] = set()
        self.pending: list[Key] = []

    def reach(self, key: Key) -> str:
        """Notes that an item is part of the API, and returns its name."""
        path = key[1]
        if any(path[: len(module)] == module for module in GENERATED):
            return f"v1::{path[-1]}"
        if key not in self.seen:
            self.seen.add(key)
            self.pending.append(key)
        return name_of(key)

    def find(self, key: Key) -> "tuple[Crate, Json] | None":
        """The definition of an item. `None` if it is outside the workspace."""
        name = key[1][0]
        if name not in self.crates:
            document = self.document(name)
            self.crates[name] = None if document is None else Crate(document, self.reach)
        crate = self.crates[name]
        if crate is None:
            return None
        if key not in crate.definitions:
            raise RustdocError(f"rustdoc has not documented the {key[0]} {'::'.join(key[1])}")
        return crate, crate.item(crate.definitions[key])

    def exports(self, path: str, crate: "Crate", module: Json) -> Iterator[str]:
        for item in map(crate.item, module["inner"]["module"]["items"]):
            kind, inner = variant_of(item["inner"])
            if item["visibility"] != "public":
                continue
            if kind == "use" and inner["is_glob"]:
                raise RustdocError(f"{path} exports {inner['source']}::*: name each item")
            name, key = (
                (inner["name"], crate.key(inner["id"])) if kind == "use" else (item["name"], crate.key(item["id"]))
            )
            if key[0] == "module" and name == INTERNAL:
                continue
            if key[0] == "module" and (found := self.find(key)):
                yield from self.exports(f"{path}::{name}", *found)
            else:
                yield f"use {path}::{name} = {key[0]} {self.reach(key)}"


class Crate:
    """Describes the items of one crate."""

    def __init__(self, document: Json, reach: Callable[[Key], str]) -> None:
        self.document = document
        self.write = Signatures(lambda item_id: reach(self.key(item_id)))
        self.definitions = {self.key(key): int(key) for key in document["paths"] if key in document["index"]}

    def item(self, item_id: int) -> Json:
        item: Json = self.document["index"][str(item_id)]
        return item

    def key(self, item_id: int | str) -> Key:
        summary = self.document["paths"][str(item_id)]
        return summary["kind"], tuple(summary["path"])

    def describe(self, item: Json, owner: str = "") -> Iterator[str]:
        kind, inner = variant_of(item["inner"])
        name = f"{owner}::{item['name']}" if owner else item["name"]
        match kind:
            case "struct" | "enum":
                yield f"{kind} {name}{self.write.generics(inner['generics'])}"
                yield from self.struct(item) if kind == "struct" else self.enum(item)
                for impl in inner["impls"]:
                    yield from self.impl(self.item(impl)["inner"]["impl"])
            case "trait":
                yield from self.trait(name, inner)
            case "function":
                yield self.write.function(name, inner)
                if inner["header"]["is_const"]:
                    yield f"const fn {name}"
            case "constant" | "assoc_const":
                yield f"const {name}: {self.write.type(inner['type'])}"
            case "static":
                yield f"static {name}: {self.write.type(inner['type'])}"
            case "type_alias":
                yield f"type {name}{self.write.generics(inner['generics'])} = {self.write.type(inner['type'])}"
            case "assoc_type":
                value = f" = {self.write.type(inner['type'])}" if inner["type"] else ""
                yield f"type {self.write.bounded(name, inner['bounds'])}{value}"
            case _:
                raise RustdocError(f"listing.py cannot describe the {kind} {name}")

    def struct(self, item: Json) -> Iterator[str]:
        yield from self.fields("struct", item["name"], item, item["inner"]["struct"]["kind"])

    def enum(self, item: Json) -> Iterator[str]:
        variants = [self.item(variant) for variant in item["inner"]["enum"]["variants"]]
        if "non_exhaustive" not in item["attrs"]:
            # In the order of declaration, which casts and derived comparisons depend on.
            yield f"{EXHAUSTIVE}enum {item['name']} {{ {', '.join(variant['name'] for variant in variants)} }}"
        for variant in variants:
            yield from self.fields(
                "variant", f"{item['name']}::{variant['name']}", variant, variant["inner"]["variant"]["kind"]
            )

    def fields(self, kind: str, name: str, item: Json, shape: Json | str) -> Iterator[str]:
        """The fields of a struct or a variant, and their complete list if programs can construct it."""
        form, inner = variant_of(shape)
        if inner is None:
            ids, is_complete = [], True
        elif form == "tuple":
            ids, is_complete = [field for field in inner if field is not None], None not in inner
        else:
            ids, is_complete = inner["fields"], not inner["has_stripped_fields"]
        fields = [self.item(field) for field in ids]
        for field in fields:
            yield f"field {name}.{field['name']}: {self.write.type(field['inner']['struct_field'])}"
        names = ", ".join(sorted(field["name"] for field in fields))
        body = "" if inner is None else f"({names})" if form == "tuple" else f" {{ {names} }}"
        if is_complete and "non_exhaustive" not in item["attrs"]:
            yield f"{EXHAUSTIVE if kind == 'struct' else ''}{kind} {name}{body}"
        elif kind == "variant":
            yield f"variant {name} {{ .. }}"

    def trait(self, name: str, trait: Json) -> Iterator[str]:
        head = self.write.bounded(name + self.write.parameters(trait["generics"]), trait["bounds"])
        yield f"trait {head}{self.write.where(trait['generics'])}"
        if trait["is_dyn_compatible"]:
            yield f"dyn {name}"
        members = [self.item(member) for member in trait["items"]]
        yield f"required {name} {{ {', '.join(sorted(member['name'] for member in members if is_required(member)))} }}"
        for member in members:
            yield from self.describe(member, name)
        for impl in (self.item(impl)["inner"]["impl"] for impl in trait["implementations"]):
            # The others are listed with their type.
            target = impl["for"].get("resolved_path")
            if target is None or self.key(target["id"]) not in self.definitions:
                yield from self.impl(impl)

    def impl(self, impl: Json) -> Iterator[str]:
        if impl["blanket_impl"] or impl["is_negative"]:
            return
        members = [self.item(member) for member in impl["items"]]
        target, generics = self.write.type(impl["for"]), impl["generics"]
        if impl["trait"] is None:
            bounds = self.write.generics(generics)
            for member in members:
                yield from self.describe(member, f"(impl{bounds} {target})" if bounds else target)
        elif (trait := self.write.path(impl["trait"])) not in UNSTABLE_TRAITS:
            types = [line for member in members if "assoc_type" in member["inner"] for line in self.describe(member)]
            body = f" {{ {'; '.join(sorted(types))} }}" if types else ""
            yield f"impl{self.write.parameters(generics)} {trait} for {target}{self.write.where(generics)}{body}"


def is_required(member: Json) -> bool:
    kind, inner = variant_of(member["inner"])
    return not inner[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[kind]]
