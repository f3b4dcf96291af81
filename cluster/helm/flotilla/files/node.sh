#!/bin/sh
# The steps in the life of a pod: node.sh start FLAG... | caught-up | before-stop SECONDS | add-nodes COUNT | check-removals COUNT
set -eu

# The revision of the StatefulSet with which this pod was created or last became ready.
readonly revision_file=/var/lib/flotilla/revision
# These nodes form the cluster, and all others join it. So no setting depends on the number of pods, and growth restarts none.
readonly initial_nodes="${INITIAL_NODES:-3}"

address() { echo "$CLUSTER-$1.$NODES_DOMAIN"; }
is_same_revision() { [ "$(cat "$revision_file" 2>/dev/null)" = "${REVISION:-}" ]; }

start() {
    nodes=
    peers=
    for id in $(seq "$initial_nodes"); do
        nodes=$nodes,$id=$(address "$id")
        peers=$peers,$(address "$id")
    done
    if [ "$NODE_ID" -le "$initial_nodes" ]; then
        set -- --cluster-nodes "${nodes#,}" "$@"
    else
        set -- --join "${peers#,}" "$@"
    fi
    # :: also accepts IPv4, but a kernel without IPv6 refuses it.
    case ${POD_IP:-} in
    *:*) set -- --listen-host :: "$@" ;;
    *) set -- --listen-host 0.0.0.0 "$@" ;;
    esac
    if [ -n "${ZONE+set}" ]; then
        set -- --set "node.zone=${ZONE:?the pod has no label topology.kubernetes.io/zone; zones.enabled needs Kubernetes 1.35}" "$@"
    fi
    if [ -n "${KAFKA_HOST:-}" ]; then
        host=$(echo "$KAFKA_HOST" | sed "s/{id}/$NODE_ID/g")
        set -- --set "advertise.kafka_external=$host:${KAFKA_PORT:-$((KAFKA_FIRST_PORT + NODE_ID - 1))}" "$@"
    fi
    if [ ! -e /var/lib/flotilla/data ]; then
        mkdir -p /var/lib/flotilla
        echo "${REVISION:-}" >"$revision_file"
    fi
    exec flotilla server --node-id "$NODE_ID" --cluster-name "$CLUSTER" --data-dir /var/lib/flotilla/data \
        --advertise-client "$(address "$NODE_ID")" --advertise-peer "$(address "$NODE_ID")" "$@"
}

# An update must not wait for secrets or certificates, which it may be bringing itself. Earlier images lack the option.
allowances() {
    echo --allow-unreplicated
    flotilla cluster can-stop --help | grep -o -m 1 -e --allow-unprepared || true
}

# A rolling update goes from the highest id to the lowest, and can continue when the next node can be stopped. While another node is
# away, that never happens, and the update waits. A pod that was only restarted must serve, so it is enough that its replicas are current.
caught_up() {
    next=$((NODE_ID > 1 ? NODE_ID - 1 : 2))
    set -- --bootstrap "$(address "$NODE_ID")" --timeout 2s
    # shellcheck disable=SC2046 # Each allowance is one word.
    if [ "$initial_nodes" -eq 1 ]; then
        flotilla cluster status --check --node "$NODE_ID" "$@" >/dev/null
    elif flotilla cluster can-stop "$next" $(allowances) "$@"; then
        is_same_revision || echo "${REVISION:-}" >"$revision_file" || true
    else
        is_same_revision && flotilla cluster status --check --node "$NODE_ID" "$@" >/dev/null
    fi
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

# Fails if a node with an id above COUNT has replicas, or if COUNT changes to or from 1. Argo CD also runs this before the first installation.
check_removals() {
    if ! status=$(flotilla cluster status --timeout 10s); then
        getent hosts "$(address $(($1 + 1)))" >/dev/null || return 0
        echo "replicas is $1, but more pods run, and the cluster does not say whether they are drained: set allowScaleDown=true if they are" >&2
        return 1
    fi
    known=$(echo "$status" | grep -cE '^ *[0-9]+ +(yes|no) ' || true)
    if { [ "$known" -eq 1 ] && [ "$1" -gt 1 ]; } || { [ "$known" -gt 1 ] && [ "$1" -eq 1 ]; }; then
        echo "replicas cannot change from $known to $1: install another release, and restore a backup there" >&2
        return 1
    fi
    in_use=$(echo "$status" | grep -E '^ *[0-9]+ +(yes|no) +(active|draining) ' | while read -r id _; do
        [ "$id" -le "$1" ] || printf ' %s' "$id"
    done)
    if [ -n "$in_use" ]; then
        echo "replicas is $1, but these nodes still hold replicas:$in_use. Run 'flotilla cluster drain ID --wait' for each first" >&2
        return 1
    fi
}

step=$1
shift
case $step in
start) start "$@" ;;
caught-up) caught_up ;;
before-stop) before_stop "$1" ;;
add-nodes) add_nodes "$1" ;;
check-removals) check_removals "$1" ;;
*) echo "unknown step: $step" >&2 && exit 2 ;;
esac
