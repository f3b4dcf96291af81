# A cluster of three nodes. The first start builds the image, unless it exists. podman-compose also supports this file.
#
#   docker-compose --file cluster/docker-compose.yml up --detach
#
# Clients on this machine connect to 127.0.0.1:7400,127.0.0.1:7410,127.0.0.1:7420. These are also the advertised
# addresses of the nodes. The schema registry is at http://127.0.0.1:8081, and Kafka Connect's REST interface at
# http://127.0.0.1:8083. For a second cluster, set the environment variable PORT_PREFIX. With PORT_PREFIX=75, the ports are
# 7500, 7510 and 7520, and 7581 and 7583 for these two.
#
# Kafka's clients connect to 127.0.0.1:29092 (7592 with PORT_PREFIX=75), or from other containers to node1:9092.
#
# Other containers in the network `flotilla` publish to http://node1:7402, and can be the endpoints of subscriptions. For this,
# the nodes may call the private networks that Docker and Podman use. Set ALLOWED_NETWORKS to fewer networks, or to `off`.
#
# The volume `keys` has the key that encrypts the secrets of connectors. Keep it as long as the volumes of the nodes.
# docker-compose.cdc.yml adds a database whose changes are captured.
version: "3.7"

x-node: &node
  image: ${IMAGE:-flotilla:latest}
  init: false
  restart: unless-stopped
  stop_grace_period: 30s
  networks: [flotilla]

x-environment: &environment
  FLOTILLA_CLUSTER_NAME: compose
  FLOTILLA_CLUSTER_NODES: 1=node1:7401,2=node2:7401,3=node3:7401
  FLOTILLA_NODE_DATA_DIR: /var/lib/flotilla/data
  FLOTILLA_LISTEN_HOST: 0.0.0.0
  FLOTILLA_LISTEN_CONNECT: 8083
  FLOTILLA_LISTEN_REGISTRY: 8081
  FLOTILLA_LISTEN_KAFKA: 9092
  FLOTILLA_LISTEN_KAFKA_EXTERNAL: 29092
  FLOTILLA_OUTBOUND_ALLOWED_NETWORKS: ${ALLOWED_NETWORKS:-10.0.0.0/8,172.16.0.0/12,192.168.0.0/16}
  FLOTILLA_SECRETS_KEY_FILE: /etc/flotilla/secrets.key
  CREATE_SECRETS_KEY: "true"

services:
  node1:
    <<: *node
    # The other nodes use the same image.
    build: ..
    hostname: node1
    environment:
      <<: *environment
      FLOTILLA_NODE_ID: 1
      FLOTILLA_ADVERTISE_CLIENT: 127.0.0.1:${PORT_PREFIX:-74}00
      FLOTILLA_ADVERTISE_KAFKA: node1:9092
      FLOTILLA_ADVERTISE_KAFKA_EXTERNAL: 127.0.0.1:${PORT_PREFIX:-290}92
    ports: ["127.0.0.1:${PORT_PREFIX:-74}00:7400", "127.0.0.1:${PORT_PREFIX:-74}02:7402", "127.0.0.1:${PORT_PREFIX:-74}03:7403", "127.0.0.1:${PORT_PREFIX:-290}92:29092", "127.0.0.1:${PORT_PREFIX:-80}81:8081", "127.0.0.1:${PORT_PREFIX:-80}83:8083"]
    volumes: ["node1:/var/lib/flotilla", "keys:/etc/flotilla"]
  node2:
    <<: *node
    hostname: node2
    environment:
      <<: *environment
      FLOTILLA_NODE_ID: 2
      FLOTILLA_ADVERTISE_CLIENT: 127.0.0.1:${PORT_PREFIX:-74}10
      FLOTILLA_ADVERTISE_KAFKA: node2:9092
      FLOTILLA_ADVERTISE_KAFKA_EXTERNAL: 127.0.0.1:${PORT_PREFIX:-290}93
    ports: ["127.0.0.1:${PORT_PREFIX:-74}10:7400", "127.0.0.1:${PORT_PREFIX:-74}12:7402", "127.0.0.1:${PORT_PREFIX:-74}13:7403", "127.0.0.1:${PORT_PREFIX:-290}93:29092"]
    volumes: ["node2:/var/lib/flotilla", "keys:/etc/flotilla"]
  node3:
    <<: *node
    hostname: node3
    environment:
      <<: *environment
      FLOTILLA_NODE_ID: 3
      FLOTILLA_ADVERTISE_CLIENT: 127.0.0.1:${PORT_PREFIX:-74}20
      FLOTILLA_ADVERTISE_KAFKA: node3:9092
      FLOTILLA_ADVERTISE_KAFKA_EXTERNAL: 127.0.0.1:${PORT_PREFIX:-290}94
    ports: ["127.0.0.1:${PORT_PREFIX:-74}20:7400", "127.0.0.1:${PORT_PREFIX:-74}22:7402", "127.0.0.1:${PORT_PREFIX:-74}23:7403", "127.0.0.1:${PORT_PREFIX:-290}94:29092"]
    volumes: ["node3:/var/lib/flotilla", "keys:/etc/flotilla"]

networks:
  flotilla:

volumes:
  keys:
  node1:
  node2:
  node3:
