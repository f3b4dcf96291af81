#!/bin/sh
# The steps in the life of a pod: node.sh start FLAG... | caught-up | before-stop SECONDS | add-nodes COUNT
set -eu

address() { echo "$CLUSTER-$1.$NODES_DOMAIN"; }

# Nodes 1 to 3 form the cluster, and all others join it. So no setting depends on the number of pods, and growth restarts none.
start() {
    if [ "$NODE_ID" -le 3 ]; then
        set -- --cluster-nodes "1=$(address 1),2=$(address 2),3=$(address 3)" "$@"
    else
        set -- --join "$(address 1),$(address 2),$(address 3)" "$@"
    fi
    if [ -n "${ZONE+set}" ]; then
        set -- --set "node.zone=${ZONE:?the pod has no label topology.kubernetes.io/zone; zones.enabled needs Kubernetes 1.35}" "$@"
    fi
    if [ -n "${KAFKA_HOST:-}" ]; then
        host=$(echo "$KAFKA_HOST" | sed "s/{id}/$NODE_ID/g")
        set -- --set "advertise.kafka_external=$host:${KAFKA_PORT:-$((KAFKA_FIRST_PORT + NODE_ID - 1))}" "$@"
    fi
    exec flotilla server --node-id "$NODE_ID" --cluster-name "$CLUSTER" --data-dir /var/lib/flotilla/data --listen-host 0.0.0.0 \
        --advertise-client "$(address "$NODE_ID")" --advertise-peer "$(address "$NODE_ID")" "$@"
}

# A rolling update goes from the highest id to the lowest. A topic with one replica must not block it forever.
caught_up() {
    next=$((NODE_ID > 1 ? NODE_ID - 1 : 2))
    exec flotilla cluster can-stop "$next" --allow-unreplicated --bootstrap "$(address "$NODE_ID")" --timeout 2s
}

before_stop() {
    exec flotilla cluster can-stop "$NODE_ID" --allow-unreplicated --wait --wait-max "$1s"
}

# Only spares are added, so that a drained node stays drained.
add_nodes() {
    for id in $(seq 4 "$1"); do
        echo "waiting for node $id to join"
        until row=$(flotilla cluster status | grep -E "^ *$id +yes "); do sleep 1; done
        case $row in
        *' spare '*) flotilla cluster add-node "$id" --yes --wait ;;
        esac
    done
}

step=$1
shift
case $step in
start) start "$@" ;;
caught-up) caught_up ;;
before-stop) before_stop "$1" ;;
add-nodes) add_nodes "$1" ;;
*) echo "unknown step: $step" >&2 && exit 2 ;;
esac
