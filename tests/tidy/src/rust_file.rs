//! A parsed Rust source file.

use proc_macro2::Span;
use syn::{Attribute, Item};

use crate::workspace::is_test_file;
use crate::{Finding, TextFile};

/// The syntax tree of a file, with its path relative to the root.
pub struct RustFile {
    pub(crate) path: String,
    pub(crate) syntax: syn::File,
}

impl RustFile {
    pub fn parse(file: &TextFile) -> Result<Self, Finding> {
        let syntax = syn::parse_file(&file.text)
            .map_err(|error| Finding::new(&file.path, format!("does not parse: {error}")))?;
        Ok(Self {
            path: file.path.clone(),
            syntax,
        })
    }

    /// The top-level items that are compiled into the product.
    pub(crate) fn production_items(&self) -> impl Iterator<Item = &Item> {
        let is_product = !is_test_file(&self.path);
        let items = self.syntax.items.iter();
        items.filter(move |item| is_product && !is_test_item(item))
    }

    pub(crate) fn finding(&self, span: Span, message: impl Into<String>) -> Finding {
        Finding::new(format!("{}:{}", self.path, span.start().line), message)
    }

    #[cfg(test)]
    pub(crate) fn sample(path: &str, text: &str) -> Self {
        Self::parse(&TextFile::new(path, text)).unwrap()
    }
}

fn is_test_item(item: &Item) -> bool {
    let attributes = match item {
        Item::Fn(item) => &item.attrs,
        Item::Impl(item) => &item.attrs,
        Item::Mod(item) => &item.attrs,
        Item::Use(item) => &item.attrs,
        _ => return false,
    };
    attributes.iter().any(is_cfg_test)
}

fn is_cfg_test(attribute: &Attribute) -> bool {
    let list = attribute.meta.require_list();
    list.is_ok_and(|list| list.path.is_ident("cfg") && list.tokens.to_string() == "test")
}
