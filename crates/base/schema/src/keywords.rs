//! The keywords of each draft, and the positions of nested schemas.

use crate::draft::Draft;

/// The kind of value that a keyword has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Keyword {
    /// Data that affects validation.
    Assertion,
    /// A regular expression.
    Pattern,
    /// One schema.
    Schema,
    /// A list of schemas.
    Schemas,
    /// One schema or a list of them.
    SchemaOrSchemas,
    /// Schemas by name.
    SchemaMap,
    /// Schemas by regular expression.
    PatternMap,
    /// By name, a schema or a list of names.
    Dependencies,
    /// A schema that does not affect validation.
    UnusedSchema,
    /// Schemas by name that affect validation only if they are referenced.
    UnusedSchemaMap,
    /// A reference to another schema.
    Reference,
    /// The draft or vocabulary of the schema.
    Dialect,
    /// Any other keyword. It does not affect validation, and its value is data.
    Annotation,
}

impl Keyword {
    /// The kind of the keyword `name` in `draft`. Keywords that are unknown in the draft are annotations.
    pub(crate) fn of(name: &str, draft: Draft) -> Self {
        let since = |first: Draft, keyword: Self| {
            if draft >= first {
                keyword
            } else {
                Self::Annotation
            }
        };
        let until = |last: Draft, keyword: Self| {
            if draft <= last {
                keyword
            } else {
                Self::Annotation
            }
        };
        match name {
            "$ref" => Self::Reference,
            "$recursiveRef" if draft == Draft::Draft201909 => Self::Reference,
            "$dynamicRef" => since(Draft::Draft202012, Self::Reference),
            "$schema" | "$vocabulary" => Self::Dialect,
            "type" | "enum" | "multipleOf" | "maximum" | "exclusiveMaximum" | "minimum"
            | "exclusiveMinimum" | "maxLength" | "minLength" | "maxItems" | "minItems"
            | "uniqueItems" | "maxProperties" | "minProperties" | "required" => Self::Assertion,
            "const" => since(Draft::Draft6, Self::Assertion),
            "maxContains" | "minContains" | "dependentRequired" => {
                since(Draft::Draft201909, Self::Assertion)
            }
            "pattern" => Self::Pattern,
            "not" | "additionalProperties" => Self::Schema,
            "contains" | "propertyNames" => since(Draft::Draft6, Self::Schema),
            "if" | "then" | "else" => since(Draft::Draft7, Self::Schema),
            "additionalItems" => until(Draft::Draft201909, Self::Schema),
            "unevaluatedItems" | "unevaluatedProperties" => since(Draft::Draft201909, Self::Schema),
            "items" if draft == Draft::Draft202012 => Self::Schema,
            "items" => Self::SchemaOrSchemas,
            "allOf" | "anyOf" | "oneOf" => Self::Schemas,
            "prefixItems" => since(Draft::Draft202012, Self::Schemas),
            "properties" => Self::SchemaMap,
            "dependentSchemas" => since(Draft::Draft201909, Self::SchemaMap),
            "patternProperties" => Self::PatternMap,
            // Later drafts only discourage this keyword. Their meta-schemas still contain it.
            "dependencies" => Self::Dependencies,
            "contentSchema" => since(Draft::Draft201909, Self::UnusedSchema),
            "definitions" => Self::UnusedSchemaMap,
            "$defs" => since(Draft::Draft201909, Self::UnusedSchemaMap),
            _ => Self::Annotation,
        }
    }

    /// Whether the schemas in `name` apply to the value itself and not to its contents.
    pub(crate) fn applies_in_place(name: &str) -> bool {
        matches!(
            name,
            "allOf"
                | "anyOf"
                | "oneOf"
                | "not"
                | "if"
                | "then"
                | "else"
                | "dependentSchemas"
                | "dependencies"
        )
    }
}
