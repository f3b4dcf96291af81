//! Reads numeric constants from source files, so that a page can list them without linking their crates.

use std::collections::BTreeMap;

use syn::{BinOp, Expr, ExprLit, Item, ItemConst, Lit};

use crate::{Finding, RustFile};

/// A constant with its value, its doc comment and the path of its file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Constant {
    pub value: u64,
    pub description: String,
    pub path: String,
}

/// The named constants of the files, by name. Their values may use literals, arithmetic, casts, and one another.
pub fn read(files: &[RustFile]) -> Result<BTreeMap<String, Constant>, Finding> {
    let mut items = BTreeMap::new();
    for file in files {
        for item in file.production_items() {
            let Item::Const(item) = item else { continue };
            if item.ident != "_" && items.insert(item.ident.to_string(), (file, item)).is_some() {
                return Err(file.finding(item.ident.span(), "another limit has this name"));
            }
        }
    }
    let mut constants = BTreeMap::new();
    for (name, (file, item)) in &items {
        let unknown = || file.finding(item.ident.span(), "cannot evaluate this expression");
        let constant = Constant {
            value: evaluate(&item.expr, &items).ok_or_else(unknown)?,
            description: doc_comment(item),
            path: file.path.clone(),
        };
        constants.insert(name.clone(), constant);
    }
    Ok(constants)
}

fn evaluate(expression: &Expr, items: &BTreeMap<String, (&RustFile, &ItemConst)>) -> Option<u64> {
    match expression {
        Expr::Lit(ExprLit {
            lit: Lit::Int(number),
            ..
        }) => number.base10_parse().ok(),
        Expr::Paren(inner) => evaluate(&inner.expr, items),
        Expr::Cast(inner) => evaluate(&inner.expr, items),
        Expr::Path(name) => {
            let (_, item) = items.get(&name.path.get_ident()?.to_string())?;
            evaluate(&item.expr, items)
        }
        Expr::Binary(binary) => {
            let left = evaluate(&binary.left, items)?;
            let right = evaluate(&binary.right, items)?;
            match binary.op {
                BinOp::Add(_) => left.checked_add(right),
                BinOp::Sub(_) => left.checked_sub(right),
                BinOp::Mul(_) => left.checked_mul(right),
                BinOp::Div(_) => left.checked_div(right),
                BinOp::Shl(_) => left.checked_shl(right.try_into().ok()?),
                _ => None,
            }
        }
        _ => None,
    }
}

fn doc_comment(item: &ItemConst) -> String {
    let docs = item.attrs.iter().filter(|line| line.path().is_ident("doc"));
    let lines = docs.filter_map(|line| match &line.meta.require_name_value().ok()?.value {
        Expr::Lit(ExprLit {
            lit: Lit::Str(text),
            ..
        }) => Some(text.value().trim().to_owned()),
        _ => None,
    });
    lines.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constants_are_evaluated_across_files() {
        let files = [
            RustFile::sample(
                "a.rs",
                "/// One\n/// batch.\nconst A: u64 = B as u64 + (2 << 10);",
            ),
            RustFile::sample("b.rs", "const B: u32 = 3 * 1_000; const _: () = f();"),
        ];
        let expected = Constant {
            value: 5_048,
            description: "One batch.".to_owned(),
            path: "a.rs".to_owned(),
        };
        assert_eq!(read(&files).unwrap()["A"], expected);
    }

    #[test]
    fn unknown_expressions_and_repeated_names_are_errors() {
        for text in ["const A: u8 = f();", "const A: u8 = 1; const A: u8 = 2;"] {
            assert!(read(&[RustFile::sample("a.rs", text)]).is_err(), "{text}");
        }
    }
}
