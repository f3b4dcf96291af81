# The two databases and Flotilla. `make image` builds the image of Flotilla. podman-compose also supports this file.
#
#   docker-compose up --detach
version: "3.7"

x-database: &database
  image: ${POSTGRES_IMAGE:-postgres:17}
  # Changes can be captured only with this level.
  command: [postgres, -c, wal_level=logical]

services:
  order-database:
    <<: *database
    environment: {POSTGRES_PASSWORD: postgres, POSTGRES_DB: orders}
    ports: ["127.0.0.1:5433:5432"]
    volumes:
      - ./database/outbox.sql:/docker-entrypoint-initdb.d/1.sql:ro
      - ./database/order.sql:/docker-entrypoint-initdb.d/2.sql:ro
      - order-database:/var/lib/postgresql/data
  inventory-database:
    <<: *database
    environment: {POSTGRES_PASSWORD: postgres, POSTGRES_DB: inventory}
    ports: ["127.0.0.1:5432:5432"]
    volumes:
      - ./database/outbox.sql:/docker-entrypoint-initdb.d/1.sql:ro
      - ./database/inventory.sql:/docker-entrypoint-initdb.d/2.sql:ro
      - inventory-database:/var/lib/postgresql/data
  # In the network of the host, so that it reaches the databases and the worker at 127.0.0.1, as without a container.
  flotilla:
    image: ${IMAGE:-flotilla:latest}
    # Kafka's clients connect to 127.0.0.1:29092 or 127.0.0.1:9092. Kafka Connect's REST interface is at port 8083.
    command: [dev, --nodes, "3", --data-dir, /var/lib/flotilla/data, --set, listen.host=127.0.0.1, --set, listen.kafka_external=29092]
    network_mode: host
    stop_grace_period: 30s
    volumes: ["flotilla:/var/lib/flotilla"]

volumes:
  order-database:
  inventory-database:
  flotilla:
