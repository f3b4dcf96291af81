//! Dashboards in the JSON of Grafana, and its provisioning files.

use serde_json::{Value, json};

use super::dashboards::{Dashboard, FRAGMENTS, STATUS};
use super::panel::{Chart, Figure, Scale, Table};

const GRID_WIDTH: usize = 24;
const CLUSTER: &str = r#"cluster="$cluster""#;
const NO_DATA: &str = "no data";
const NO_DATA_COLOR: &str = "#808080";

const DATA_SOURCES: &str = "\
apiVersion: 1
datasources:
  - {name: Prometheus, type: prometheus, access: proxy, url: $PROMETHEUS_URL, isDefault: true, jsonData: {timeInterval: 10s}}
";
const PROVIDERS: &str = "\
apiVersion: 1
providers:
  - {name: Flotilla, folder: Flotilla, type: file, options: {path: $FLOTILLA_DASHBOARDS}}
";

/// Paths and contents.
pub(super) fn files(dashboards: &[Dashboard]) -> Vec<(String, String)> {
    let dashboards = dashboards.iter().map(|one| {
        (
            format!("dashboards/{}.json", one.title.to_lowercase()),
            format!("{:#}\n", dashboard(one)),
        )
    });
    let provisioning = [("datasources", DATA_SOURCES), ("dashboards", PROVIDERS)];
    dashboards
        .chain(
            provisioning
                .map(|(kind, text)| (format!("provisioning/{kind}/flotilla.yml"), text.to_owned())),
        )
        .collect()
}

fn dashboard(dashboard: &Dashboard) -> Value {
    let mut selector = CLUSTER.to_owned();
    let mut variables = vec![
        json!({ "name": "datasource", "label": "Data source", "type": "datasource", "query": "prometheus" }),
        // One cluster at a time: the figures of a healthy one would hide that another has none.
        variable("cluster", r#"up{job="flotilla"}"#),
    ];
    if let Some((label, metric)) = dashboard.variable {
        variables.push(multi_value_variable(
            label,
            &format!("{metric}{{{CLUSTER}}}"),
        ));
        selector += &format!(r#",{label}=~"${label}",{label}!="""#);
    }
    json!({
        "uid": format!("flotilla-{}", dashboard.title.to_lowercase()),
        "title": format!("Flotilla: {}", dashboard.title),
        "tags": ["flotilla"],
        "schemaVersion": 36,
        "refresh": "30s",
        "graphTooltip": 1,
        "time": { "from": "now-1h", "to": "now" },
        "links": [{ "type": "dashboards", "tags": ["flotilla"], "keepTime": true, "includeVars": true, "asDropdown": true, "title": "Flotilla" }],
        "templating": { "list": variables },
        "panels": panels(dashboard, &selector),
    })
}

fn variable(label: &str, metric: &str) -> Value {
    json!({
        "name": label,
        "type": "query",
        "datasource": data_source(),
        "query": format!("label_values({metric}, {label})"),
        "refresh": 2,
        "sort": 1,
    })
}

fn multi_value_variable(label: &str, metric: &str) -> Value {
    let mut variable = variable(label, metric);
    variable["multi"] = json!(true);
    variable["includeAll"] = json!(true);
    variable["allValue"] = json!(".*");
    variable["current"] = json!({ "text": "All", "value": "$__all" });
    variable
}

fn panels(dashboard: &Dashboard, selector: &str) -> Vec<Value> {
    // The height of each row, and the panels that share its width.
    let mut rows: Vec<(usize, Vec<Value>)> = Vec::new();
    for figures in [STATUS, dashboard.figures] {
        rows.push((3, figures.iter().map(|one| stat(one, selector)).collect()));
    }
    for one in dashboard.tables {
        rows.push((7, vec![table(one, selector)]));
    }
    for charts in dashboard.charts.chunks(3) {
        rows.push((8, charts.iter().map(|one| chart(one, selector)).collect()));
    }
    let (mut panels, mut top) = (Vec::new(), 0);
    for (height, row) in rows {
        let width = GRID_WIDTH / row.len().max(1);
        for (nth, mut panel) in row.into_iter().enumerate() {
            panel["id"] = json!(panels.len() + 1);
            panel["datasource"] = data_source();
            panel["gridPos"] = json!({ "x": nth * width, "y": top, "w": width, "h": height });
            panels.push(panel);
        }
        top += height;
    }
    panels
}

fn stat(figure: &Figure, selector: &str) -> Value {
    json!({
        "type": "stat",
        "title": figure.title,
        "fieldConfig": { "overrides": [], "defaults": {
            "unit": figure.unit,
            "noValue": NO_DATA,
            "color": { "mode": "thresholds" },
            "thresholds": thresholds(figure.scale),
            "mappings": mappings(figure.scale),
        } },
        "options": { "colorMode": "value", "graphMode": "none", "textMode": "value", "reduceOptions": { "calcs": ["last"] } },
        "targets": [{ "refId": "A", "expr": expand(figure.query, selector), "instant": true, "range": false }],
    })
}

fn table(table: &Table, selector: &str) -> Value {
    let (mut targets, mut overrides) = (Vec::new(), Vec::new());
    for (id, column) in ('A'..).zip(table.columns) {
        let (key, rows, values) = (table.key, table.columns[0].query, column.query);
        // All queries return the same rows, because Grafana names and merges the columns by the results that it gets.
        let query = if targets.is_empty() {
            rows.to_owned()
        } else {
            format!("({values}) and on ({key}) ({rows}) or max by ({key}) ({rows}) * NaN")
        };
        targets.push(json!({ "refId": id, "expr": expand(&query, selector), "format": "table", "instant": true, "range": false }));
        let field = match table.columns {
            [_] => "Value".to_owned(),
            _ => format!("Value #{id}"),
        };
        overrides.push(json!({
            "matcher": { "id": "byName", "options": field },
            "properties": [
                { "id": "displayName", "value": column.title },
                { "id": "unit", "value": column.unit },
                { "id": "thresholds", "value": thresholds(column.scale) },
                { "id": "mappings", "value": mappings(column.scale) },
                { "id": "custom.displayMode", "value": "color-text" },
            ],
        }));
    }
    json!({
        "type": "table",
        "title": table.title,
        "fieldConfig": { "defaults": { "noValue": NO_DATA, "color": { "mode": "thresholds" } }, "overrides": overrides },
        "targets": targets,
        "transformations": [
            { "id": "filterFieldsByName", "options": { "exclude": { "names": ["Time"] } } },
            { "id": "merge", "options": {} },
        ],
    })
}

fn chart(chart: &Chart, selector: &str) -> Value {
    json!({
        "type": "timeseries",
        "title": chart.title,
        "fieldConfig": { "defaults": { "unit": chart.unit, "min": 0, "noValue": NO_DATA } },
        "targets": [{ "refId": "A", "expr": expand(chart.query, selector), "legendFormat": chart.legend }],
    })
}

fn thresholds(scale: Scale) -> Value {
    let colors = match scale {
        Scale::Neutral | Scale::States(_) => vec![(0.0, "text")],
        Scale::WarningFrom(limit) => vec![(0.0, "green"), (limit, "orange")],
        Scale::CriticalFrom(limit) => vec![(0.0, "green"), (limit, "red")],
        Scale::CriticalBelow(limit) => vec![(0.0, "red"), (limit, "green")],
    };
    // Grafana gives a missing value the color of the base step, which is green by default.
    let mut steps = vec![json!({ "value": null, "color": NO_DATA_COLOR })];
    for (value, color) in colors {
        steps.push(json!({ "value": value, "color": color }));
    }
    json!({ "mode": "absolute", "steps": steps })
}

fn mappings(scale: Scale) -> Vec<Value> {
    let missing =
        json!({ "match": "null+nan", "result": { "text": NO_DATA, "color": NO_DATA_COLOR } });
    let mut mappings = vec![json!({ "type": "special", "options": missing })];
    if let Scale::States(states) = scale {
        let mut options = json!({});
        for (value, (text, color)) in states.iter().enumerate() {
            options[value.to_string()] = json!({ "text": text, "color": color });
        }
        mappings.push(json!({ "type": "value", "options": options }));
    }
    mappings
}

fn expand(query: &str, selector: &str) -> String {
    let mut query = query.to_owned();
    for (name, fragment) in FRAGMENTS {
        query = query.replace(name, fragment);
    }
    query
        .replace("$selected", selector)
        .replace("$all", CLUSTER)
        .replace("$interval", "$__rate_interval")
}

fn data_source() -> Value {
    json!({ "type": "prometheus", "uid": "${datasource}" })
}
