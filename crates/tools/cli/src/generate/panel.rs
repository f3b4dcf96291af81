//! The kinds of panels that a dashboard has.

/// A single figure, or a column of a table. It shows the value at the end of the time range, never an earlier one.
pub(super) struct Figure {
    pub(super) title: &'static str,
    /// As Grafana names it.
    pub(super) unit: &'static str,
    pub(super) scale: Scale,
    pub(super) query: &'static str,
}

/// The colors of the values of a figure. A missing value has none of them.
#[derive(Clone, Copy)]
pub(super) enum Scale {
    /// No value is good or bad.
    Neutral,
    /// Green below this value, otherwise orange.
    WarningFrom(f64),
    /// Green below this value, otherwise red.
    CriticalFrom(f64),
    /// Red below this value, otherwise green.
    CriticalBelow(f64),
    /// The text and the color for 0, 1 and so on.
    States(&'static [(&'static str, &'static str)]),
}

pub(super) struct Table {
    pub(super) title: &'static str,
    /// The labels that identify a row, separated by commas.
    pub(super) key: &'static str,
    /// The series of the first column are the rows.
    pub(super) columns: &'static [Figure],
}

pub(super) struct Chart {
    pub(super) title: &'static str,
    /// As Grafana names it.
    pub(super) unit: &'static str,
    pub(super) legend: &'static str,
    pub(super) query: &'static str,
}

pub(super) const fn figure(
    title: &'static str,
    unit: &'static str,
    scale: Scale,
    query: &'static str,
) -> Figure {
    Figure {
        title,
        unit,
        scale,
        query,
    }
}

pub(super) const fn chart(
    title: &'static str,
    unit: &'static str,
    legend: &'static str,
    query: &'static str,
) -> Chart {
    Chart {
        title,
        unit,
        legend,
        query,
    }
}
