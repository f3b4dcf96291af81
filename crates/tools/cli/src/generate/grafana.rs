//! Dashboards in the JSON of Grafana, and its provisioning files.

use serde_json::{Value, json};

use super::dashboards::{Dashboard, Panel};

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
    let mut selector = r#"cluster=~"$cluster""#.to_owned();
    let mut variables = vec![
        json!({ "name": "datasource", "label": "Data source", "type": "datasource", "query": "prometheus" }),
        variable("cluster", "flotilla_build_info"),
    ];
    if let Some((label, metric)) = dashboard.variable {
        variables.push(variable(label, &format!("{metric}{{{selector}}}")));
    }
    let cluster = selector.clone();
    selector.extend(
        dashboard
            .variable
            .map(|(label, _)| format!(r#",{label}=~"${label}",{label}!="""#)),
    );
    let panels = dashboard.panels.iter().enumerate().map(|(nth, one)| {
        let query = one
            .query
            .replace("$selected", &selector)
            .replace("$all", &cluster)
            .replace("$interval", "$__rate_interval");
        panel(nth, one, &query)
    });
    json!({
        "uid": format!("flotilla-{}", dashboard.title.to_lowercase()),
        "title": format!("Flotilla: {}", dashboard.title),
        "tags": ["flotilla"],
        "schemaVersion": 36,
        "refresh": "30s",
        "graphTooltip": 1,
        "time": { "from": "now-1h", "to": "now" },
        "links": [{ "type": "dashboards", "tags": ["flotilla"], "keepTime": true, "asDropdown": true, "title": "Flotilla" }],
        "templating": { "list": variables },
        "panels": panels.collect::<Vec<_>>(),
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
        "multi": true,
        "includeAll": true,
        "allValue": ".*",
        "current": { "text": "All", "value": "$__all" },
    })
}

fn panel(nth: usize, panel: &Panel, query: &str) -> Value {
    json!({
        "id": nth + 1,
        "type": "timeseries",
        "title": panel.title,
        "datasource": data_source(),
        "gridPos": { "x": nth % 3 * 8, "y": nth / 3 * 8, "w": 8, "h": 8 },
        "fieldConfig": { "defaults": { "unit": panel.unit, "min": 0, "noValue": "none" } },
        "targets": [{ "refId": "A", "expr": query, "legendFormat": panel.legend }],
    })
}

fn data_source() -> Value {
    json!({ "type": "prometheus", "uid": "${datasource}" })
}
