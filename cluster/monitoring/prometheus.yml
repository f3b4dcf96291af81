# Scrapes the nodes of one cluster of Flotilla. Add a section `alerting` with your Alertmanager to be notified.
global:
  scrape_interval: 10s
  evaluation_interval: 10s

rule_files: [alerts.yaml]

scrape_configs:
  - job_name: flotilla
    static_configs:
      - targets: ["node1:7402", "node2:7402", "node3:7402"]
        labels: {cluster: compose}
