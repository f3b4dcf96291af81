# Prometheus on http://127.0.0.1:9090 and Grafana on http://127.0.0.1:3000, beside the three nodes:
#
#   docker-compose --file cluster/docker-compose.yml --file cluster/docker-compose.monitoring.yml up --detach
version: "3.7"

services:
  prometheus:
    image: ${PROMETHEUS_IMAGE:-prom/prometheus}
    restart: unless-stopped
    networks: [flotilla]
    ports: ["127.0.0.1:9090:9090"]
    volumes: ["./monitoring:/etc/prometheus:ro", "prometheus:/prometheus"]
  grafana:
    image: ${GRAFANA_IMAGE:-grafana/grafana}
    restart: unless-stopped
    networks: [flotilla]
    ports: ["127.0.0.1:3000:3000"]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      PROMETHEUS_URL: http://prometheus:9090
      FLOTILLA_DASHBOARDS: /etc/grafana/dashboards
    volumes: ["./monitoring/grafana/provisioning:/etc/grafana/provisioning:ro", "./monitoring/grafana/dashboards:/etc/grafana/dashboards:ro"]

volumes:
  prometheus:
