//! Pages of lists that are sorted by name.

use serde::Deserialize;
use utoipa::IntoParams;

use crate::problem::Problem;

const PAGE_MAX: usize = 1_000;

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct PageQuery {
    /// Maximum number of entries, from 1 to 1,000. By default 1,000.
    #[param(minimum = 1, maximum = 1_000)]
    limit: Option<usize>,
    /// Return only names after this one. Set it to `next` of the previous response.
    after: Option<String>,
}

/// A page of a list. `next` is the start of the next page.
pub(crate) struct Page<T> {
    pub(crate) lines: Vec<T>,
    pub(crate) next: Option<String>,
}

impl PageQuery {
    /// Selects the page from entries that are sorted by name.
    pub(crate) fn cut<T>(self, lines: Vec<T>, name: fn(&T) -> &str) -> Result<Page<T>, Problem> {
        let limit = self.limit.unwrap_or(PAGE_MAX);
        if !(1..=PAGE_MAX).contains(&limit) {
            return Err(Problem::invalid(format!(
                "limit must be a number from 1 to {PAGE_MAX}"
            )));
        }
        let is_wanted = |line: &T| match &self.after {
            Some(after) => name(line) > after.as_str(),
            None => true,
        };
        let mut lines: Vec<_> = lines.into_iter().filter(is_wanted).collect();
        let has_more = lines.len() > limit;
        lines.truncate(limit);
        let last = lines.last().map(|line| name(line).to_owned());
        Ok(Page {
            next: last.filter(|_| has_more),
            lines,
        })
    }
}
