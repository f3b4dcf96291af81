//! Full names, which have the package and the declarations around a name.

pub(crate) fn join(scope: &str, name: &str) -> String {
    if scope.is_empty() {
        name.to_owned()
    } else {
        format!("{scope}.{name}")
    }
}

/// A scope and those around it, from the inside.
pub(crate) fn scopes(scope: &str) -> impl Iterator<Item = &str> {
    let outer = scope.rmatch_indices('.').map(|(dot, _)| &scope[..dot]);
    [scope].into_iter().chain(outer).chain([""])
}
