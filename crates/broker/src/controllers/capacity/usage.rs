//! The highest usage of each limit.

use std::collections::BTreeMap;
use std::fmt::Display;

use super::limit::Limit;

const WARNING_PERCENT: usize = 80;

/// By the name of the limit.
#[derive(Default)]
pub(super) struct Usages(pub(super) BTreeMap<&'static str, Usage>);

pub(super) struct Usage {
    pub(super) ratio: f64,
    pub(super) warning: Option<String>,
}

impl Usages {
    /// Of several holders with the same limit, such as topics, the fullest one counts.
    pub(super) fn note(&mut self, limit: &Limit, holder: impl Display, used: usize, max: usize) {
        let Limit { name, unit, advice } = *limit;
        let ratio = used as f64 / max as f64;
        if self.0.get(name).is_some_and(|known| known.ratio >= ratio) {
            return;
        }
        let percent = used.saturating_mul(100) / max;
        let warning = (percent >= WARNING_PERCENT).then(|| {
            format!(
                "{holder} has {used} {unit}, which is {percent} % of the limit of {max}: {advice}"
            )
        });
        self.0.insert(name, Usage { ratio, warning });
    }
}

#[cfg(test)]
mod tests {
    use super::super::limit::SUBJECT_VERSIONS;
    use super::*;

    #[test]
    fn fullest_holder_is_named_from_80_percent_on() {
        let mut usages = Usages::default();
        let mut note = |holder: &str, used| {
            usages.note(&SUBJECT_VERSIONS, holder, used, 1_000);
            usages.0["subject_versions"].warning.clone()
        };
        assert_eq!(note("a", 799), None);
        let warning = note("b", 800).unwrap();
        assert!(warning.starts_with("b has 800 versions, which is 80 % of the limit of 1000"));
        assert_eq!(note("c", 1), Some(warning));
    }
}
