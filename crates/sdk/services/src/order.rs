//! The order in which services start.

/// A type and the types that it depends on.
pub(crate) type Dependencies<'a> = (&'a str, &'a [&'a str]);

/// The positions of the services, each after its dependencies, and otherwise in the given order. Dependencies that are not in the
/// list are ignored. The error is a cycle, which ends with its first type.
pub(crate) fn start_order(services: &[Dependencies<'_>]) -> Result<Vec<usize>, Vec<String>> {
    let mut order = Vec::new();
    for position in 0..services.len() {
        visit(services, position, &mut Vec::new(), &mut order)?;
    }
    Ok(order)
}

fn visit(
    services: &[Dependencies<'_>],
    position: usize,
    path: &mut Vec<usize>,
    order: &mut Vec<usize>,
) -> Result<(), Vec<String>> {
    if order.contains(&position) {
        return Ok(());
    }
    if let Some(first) = path.iter().position(|earlier| *earlier == position) {
        let cycle = path[first..].iter().chain([&position]);
        return Err(cycle.map(|member| services[*member].0.to_owned()).collect());
    }
    path.push(position);
    for dependency in services[position].1 {
        if let Some(found) = services.iter().position(|(name, _)| name == dependency) {
            visit(services, found, path, order)?;
        }
    }
    path.pop();
    order.push(position);
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NAMES: [&str; 6] = ["a", "b", "c", "d", "e", "elsewhere"];

    proptest! {
        #[test]
        fn start_order_is_valid_or_reports_a_real_cycle(
            edges in prop::collection::vec(prop::sample::subsequence(NAMES.to_vec(), 0..2), 5),
        ) {
            let services: Vec<_> = NAMES.into_iter().zip(edges.iter().map(Vec::as_slice)).collect();
            match start_order(&services) {
                Ok(order) => {
                    let mut started = vec!["elsewhere"];
                    for (name, dependencies) in order.iter().map(|position| services[*position]) {
                        prop_assert!(!started.contains(&name) && dependencies.iter().all(|one| started.contains(one)));
                        started.push(name);
                    }
                    prop_assert_eq!(started.len(), NAMES.len());
                }
                Err(cycle) => {
                    prop_assert!(cycle.len() > 1 && cycle.first() == cycle.last());
                    for pair in cycle.windows(2) {
                        let is_edge = |(name, dependencies): &Dependencies<'_>| *name == pair[0] && dependencies.contains(&&*pair[1]);
                        prop_assert!(services.iter().any(is_edge));
                    }
                }
            }
        }
    }
}
