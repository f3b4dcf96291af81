# `docker compose up` builds the image and starts three nodes. cluster/docker-compose.yml describes their ports and settings.
services:
  node1:
    extends: {file: cluster/docker-compose.yml, service: node1}
  node2:
    extends: {file: cluster/docker-compose.yml, service: node2}
  node3:
    extends: {file: cluster/docker-compose.yml, service: node3}

networks:
  flotilla:

volumes:
  keys:
  node1:
  node2:
  node3:
