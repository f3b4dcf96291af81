# Adds a PostgreSQL database with an outbox table to the cluster of docker-compose.yml. cdc/README.md is an example.
#
#   docker-compose --file cluster/docker-compose.yml --file cluster/docker-compose.cdc.yml up --detach
#
# The database is at 127.0.0.1:5432 too. Set POSTGRES_PORT if this port is taken.
version: "3.7"

x-node: &node
  environment:
    # ${POSTGRES_HOST} in cdc/debezium.json.
    FLOTILLA_SECRET_POSTGRES_HOST: postgres

services:
  node1: *node
  node2: *node
  node3: *node
  postgres:
    image: ${POSTGRES_IMAGE:-postgres:17}
    # Changes can be captured only with this level.
    command: [postgres, -c, wal_level=logical]
    environment: {POSTGRES_PASSWORD: postgres}
    ports: ["127.0.0.1:${POSTGRES_PORT:-5432}:5432"]
    networks: [flotilla]
    volumes:
      - ../examples/outbox/database/outbox.sql:/docker-entrypoint-initdb.d/outbox.sql:ro
      - postgres:/var/lib/postgresql/data

volumes:
  postgres:
