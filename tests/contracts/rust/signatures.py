"""Writes the types and signatures of rustdoc's JSON as Rust, without the names of parameters."""

from collections.abc import Callable, Iterable
from typing import Any

from rustdoc import Json, RustdocError


def variant_of(value: Json | str) -> tuple[str, Any]:
    """The name and the content of a Rust enum in JSON."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def angled(parts: Iterable[str]) -> str:
    joined = ", ".join(parts)
    return f"<{joined}>" if joined else ""


class Signatures:
    """`name_of` returns the name for the id of a type or a trait."""

    def __init__(self, name_of: Callable[[int], str]) -> None:
        self.name_of = name_of

    def type(self, of: Json | str) -> str:
        kind, inner = variant_of(of)
        match kind:
            case "generic" | "primitive":
                return str(inner)
            case "resolved_path":
                return self.path(inner)
            case "tuple":
                return f"({self.types(inner)}{',' if len(inner) == 1 else ''})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "borrowed_ref":
                lifetime = f"{inner['lifetime']} " if inner["lifetime"] else ""
                return f"&{lifetime}{'mut ' if inner['is_mutable'] else ''}{self.type(inner['type'])}"
            case "impl_trait":
                return f"impl {self.bounds(inner)}"
            case "dyn_trait":
                traits = sorted(self.path(one["trait"]) for one in inner["traits"])
                return "dyn " + " + ".join(filter(None, [*traits, inner["lifetime"]]))
            case "function_pointer":
                return f"fn{self.call(inner['sig'])}"
            case "qualified_path":
                return f"{self.type(inner['self_type'])}::{inner['name']}{self.arguments(inner['args'])}"
        raise RustdocError(f"signatures.py cannot write a type of the kind {kind}")

    def types(self, types: Iterable[Json]) -> str:
        return ", ".join(map(self.type, types))

    def path(self, path: Json) -> str:
        return self.name_of(path["id"]) + self.arguments(path["args"])

    def arguments(self, arguments: Json | None) -> str:
        if arguments is None:
            return ""
        kind, inner = variant_of(arguments)
        if kind == "parenthesized":
            return f"({self.types(inner['inputs'])}){self.output(inner['output'])}"
        return angled([*map(self.term, inner["args"]), *map(self.constraint, inner["constraints"])])

    def term(self, term: Json) -> str:
        kind, inner = variant_of(term)
        if kind == "type":
            return self.type(inner)
        return str(inner if kind == "lifetime" else inner["expr"])

    def constraint(self, constraint: Json) -> str:
        kind, inner = variant_of(constraint["binding"])
        value = f" = {self.term(inner)}" if kind == "equality" else f": {self.bounds(inner)}"
        return f"{constraint['name']}{value}"

    def bounds(self, bounds: Iterable[Json]) -> str:
        return " + ".join(sorted(map(self.bound, bounds)))

    def bound(self, bound: Json) -> str:
        kind, inner = variant_of(bound)
        if kind == "trait_bound":
            return ("?" if inner["modifier"] == "maybe" else "") + self.path(inner["trait"])
        if kind == "use":
            return "use<" + ", ".join(variant_of(captured)[1] for captured in inner) + ">"
        return str(inner)

    def bounded(self, name: str, bounds: list[Json]) -> str:
        return f"{name}: {self.bounds(bounds)}" if bounds else name

    def parameters(self, generics: Json) -> str:
        written = []
        for parameter in generics["params"]:
            kind, inner = variant_of(parameter["kind"])
            if kind != "type":
                written.append(parameter["name"])
            elif not inner["is_synthetic"]:
                default = f" = {self.type(inner['default'])}" if inner["default"] else ""
                written.append(self.bounded(parameter["name"], inner["bounds"]) + default)
        return angled(written)

    def where(self, generics: Json) -> str:
        predicates = sorted(map(self.predicate, generics["where_predicates"]))
        return f" where {', '.join(predicates)}" if predicates else ""

    def predicate(self, predicate: Json) -> str:
        kind, inner = variant_of(predicate)
        if kind == "bound_predicate":
            return self.bounded(self.type(inner["type"]), inner["bounds"])
        if kind == "lifetime_predicate":
            return f"{inner['lifetime']}: {' + '.join(inner['outlives'])}"
        return f"{self.type(inner['lhs'])} = {self.term(inner['rhs'])}"

    def generics(self, generics: Json) -> str:
        return self.parameters(generics) + self.where(generics)

    def function(self, name: str, function: Json) -> str:
        qualifiers = "".join(f"{word} " for word in ("async", "unsafe") if function["header"][f"is_{word}"])
        generics = function["generics"]
        return f"{qualifiers}fn {name}{self.parameters(generics)}{self.call(function['sig'])}{self.where(generics)}"

    def call(self, signature: Json) -> str:
        inputs = (("self: " if name == "self" else "") + self.type(of) for name, of in signature["inputs"])
        return f"({', '.join(inputs)}){self.output(signature['output'])}"

    def output(self, output: Json | None) -> str:
        return "" if output is None else f" -> {self.type(output)}"
