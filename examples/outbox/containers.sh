# Replaces functions of ../services.sh: the databases and Flotilla run in the containers of docker-compose.yml, with its ports.

if docker compose version >/dev/null 2>&1; then
    compose=(docker compose --project-name flotilla-outbox)
else
    compose=(docker-compose --project-name flotilla-outbox)
fi
service_of() { # DATABASE
    case $1 in
    *orders) echo order-database ;;
    *inventory) echo inventory-database ;;
    esac
}

need_postgres() { :; }
create_database() { # NAME PORT
    "${compose[@]}" up --detach "$(service_of "$1")" >>"$directory/compose.log" 2>&1 || fail "$(tail -n 5 "$directory/compose.log")"
    wait_until 60 "the database $1 has its tables" has_tables "$1"
}
create_tables() { :; } # the containers have created them
has_tables() { query "$1" --command 'SELECT FROM outbox' >/dev/null 2>&1; }
query() { # DATABASE ARGUMENT...
    # Not through the socket of the container, where the server answers before it has its tables.
    local database=postgres://postgres:postgres@127.0.0.1/${1##*/}
    "${compose[@]}" exec -T "$(service_of "$1")" psql --dbname "$database" --no-psqlrc --quiet --tuples-only --no-align \
        --set ON_ERROR_STOP=1 "${@:2}" </dev/null
}
kill_database() { "${compose[@]}" kill "$(service_of "$1")" >>"$directory/compose.log" 2>&1; }
restart_database() { create_database "$@"; }

start_nodes() {
    "${compose[@]}" up --detach flotilla >>"$directory/compose.log" 2>&1 || fail "$(tail -n 5 "$directory/compose.log")"
    wait_until 60 "the nodes are ready" are_nodes_ready
}
are_nodes_ready() { curl --silent --fail --output /dev/null "http://127.0.0.1:$connect_port/connectors"; }
kill_node() { # NUMBER
    "${compose[@]}" exec -T flotilla sh -c "kill -KILL \$(cat /var/lib/flotilla/data/node-$1.pid)" </dev/null
}
stop_services() {
    "${compose[@]}" logs --tail 100 >"$directory/containers.log" 2>&1 || true
    "${compose[@]}" down --volumes >/dev/null 2>&1 || true
}
