# Prometheus on 127.0.0.1:9090 and Grafana on 127.0.0.1:3000, in the network of this machine. In the directory of this file:
#
#   flotilla generate prometheus > prometheus.yml
#   flotilla generate alerts > alerts.yaml
#   flotilla generate dashboards
#   docker-compose up --detach
#
# If prometheus.yml names ca.crt or metrics.key, add them to the volumes of Prometheus, and let its user (65534) read them.
version: "3.7"

services:
  prometheus:
    image: prom/prometheus
    network_mode: host
    restart: unless-stopped
    command: [--config.file=/etc/prometheus/prometheus.yml, --storage.tsdb.path=/prometheus, "--web.listen-address=127.0.0.1:9090"]
    volumes: ["./prometheus.yml:/etc/prometheus/prometheus.yml:ro", "./alerts.yaml:/etc/prometheus/alerts.yaml:ro", "prometheus:/prometheus"]
  grafana:
    image: grafana/grafana
    network_mode: host
    restart: unless-stopped
    environment:
      GF_SERVER_HTTP_ADDR: 127.0.0.1
      PROMETHEUS_URL: http://127.0.0.1:9090
      FLOTILLA_DASHBOARDS: /etc/grafana/dashboards
    volumes: ["./grafana/provisioning:/etc/grafana/provisioning:ro", "./grafana/dashboards:/etc/grafana/dashboards:ro"]

volumes:
  prometheus:
