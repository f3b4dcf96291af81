# Functions for the examples, to be sourced by bash: databases, nodes and programs on this machine. The caller sets `flotilla`, the
# program, `base_port`, the first port of the nodes, and `databases`, the names of its databases. Only processes that were
# started here are stopped.

begin=$SECONDS
say() { printf '%3d s  %s\n' "$((SECONDS - begin))" "$*"; }
fail() {
    echo "$*" >&2
    exit 1
}
wait_until() { # SECONDS WHAT COMMAND...
    local limit=$1 deadline=$((SECONDS + $1)) what=$2
    shift 2
    until "$@"; do
        [ "$SECONDS" -lt "$deadline" ] || fail "not after $limit s: $what"
        sleep 0.2
    done
}

# --- What has to be there

need_programs() { # PROGRAM...
    local program
    command -v "$flotilla" >/dev/null || fail "there is no program $flotilla: set FLOTILLA_BIN to the binary of Flotilla"
    for program in "$@"; do
        command -v "$program" >/dev/null || fail "$program is not installed"
    done
}
# Debian installs the server outside of PATH.
need_postgres() {
    local initdb
    initdb=$( (ls /usr/lib/postgresql/*/bin/initdb || command -v initdb) 2>/dev/null | sort --version-sort | tail -n 1) || true
    postgres_bin=${POSTGRES_BIN:-$(dirname "$(readlink --canonicalize "$initdb")")}
    [ -x "$postgres_bin/initdb" ] ||
        fail "the server of PostgreSQL is not installed, or POSTGRES_BIN is not the directory of its program initdb"
}
is_open() { (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }
need_ports() { # VARIABLE...: each has the number of a port, and its name in capitals is that of a setting
    local variable port
    for variable in "$@"; do
        ! is_open "${!variable}" || fail "port ${!variable} is taken: set ${variable^^} to another one"
    done
    for port in "$base_port" "$((base_port + 10))" "$((base_port + 20))" "$connect_port"; do
        ! is_open "$port" || fail "port $port is taken: set FLOTILLA_PORT to another one"
    done
}

# --- Start and stop

connect_port=$((base_port + 683)) # 8083 with the default ports
kafka_brokers=127.0.0.1:$((base_port + 1692)),127.0.0.1:$((base_port + 1702)),127.0.0.1:$((base_port + 1712))
node_options=()
export FLOTILLA_BOOTSTRAP=127.0.0.1:$base_port,127.0.0.1:$((base_port + 10)),127.0.0.1:$((base_port + 20))
directory=$(mktemp --directory --tmpdir flotilla-example.XXXXXX)
chmod 711 "$directory"
declare -A pids=()

# PostgreSQL refuses to run as root.
as_postgres() { "$@"; }
if [ "$(id -u)" -eq 0 ]; then
    as_postgres() { (cd / && runuser -u postgres -- "$@"); }
fi

start_database() { # NAME PORT
    local options="-p $2 -c listen_addresses=127.0.0.1 -c unix_socket_directories=$directory/$1 -c wal_level=logical"
    as_postgres "$postgres_bin/pg_ctl" start --silent --wait --pgdata "$directory/$1/data" --log "$directory/$1/log" \
        --options "$options" >/dev/null
}
create_database() { # NAME PORT
    mkdir "$directory/$1"
    [ "$(id -u)" -ne 0 ] || chown postgres "$directory/$1"
    as_postgres "$postgres_bin/initdb" --pgdata "$directory/$1/data" --username postgres --auth trust --encoding UTF8 \
        --locale C --no-sync >"$directory/$1.initdb" || fail "the database $1 was not created"
    start_database "$1" "$2" || fail "the database $1 did not start: $(tail -n 5 "$directory/$1/log")"
    "$postgres_bin/createdb" --host 127.0.0.1 --port "$2" --username postgres "$1"
}
query() { "$postgres_bin/psql" --no-psqlrc --quiet --tuples-only --no-align --set ON_ERROR_STOP=1 "$@"; }

start_program() { # NAME
    "$directory/bin/$1" >>"$directory/$1.log" 2>&1 &
    pids[$1]=$!
    disown
}
kill_program() { # NAME
    kill -KILL "${pids[$1]}"
}
# Kills the postmaster. Its other processes notice that and end.
kill_database() { kill -KILL "$(head -n 1 "$directory/$1/data/postmaster.pid")"; }
restart_database() { # NAME PORT
    local _
    for _ in $(seq 50); do # the processes of the killed server may still run
        ! start_database "$1" "$2" 2>/dev/null || return 0
        sleep 0.2
    done
    fail "the database $1 did not start again: $(tail -n 5 "$directory/$1/log")"
}

stop_services() {
    local name
    for name in "${databases[@]}"; do
        [ ! -e "$directory/$name/data/postmaster.pid" ] ||
            as_postgres "$postgres_bin/pg_ctl" stop --silent --mode immediate --pgdata "$directory/$name/data" \
                >/dev/null 2>&1 || true
    done
}

start_nodes() {
    env --unset FLOTILLA_BOOTSTRAP "$flotilla" dev --nodes 3 --base-port "$base_port" --data-dir "$directory/flotilla" \
        --restart "${node_options[@]}" >"$directory/flotilla.ready" 2>"$directory/flotilla.log" &
    pids[flotilla]=$!
    disown
    wait_until 60 "the nodes are ready" are_nodes_ready
}
are_nodes_ready() {
    kill -0 "${pids[flotilla]}" 2>/dev/null || fail "Flotilla did not start: $(tail -n 5 "$directory/flotilla.log")"
    [ -s "$directory/flotilla.ready" ]
}
kill_node() { kill -KILL "$(cat "$directory/flotilla/node-$1.pid")"; }

create_connector() { # FILE
    local answer url=http://127.0.0.1:$connect_port/connectors
    answer=$(curl --silent --show-error --retry 5 --retry-delay 1 --retry-connrefused --max-time 30 \
        --write-out '\n%{http_code}' --header 'Content-Type: application/json' --data "@$1" "$url") || fail "no answer from $url"
    [ "${answer##*$'\n'}" = 201 ] || fail "the connector was refused: $answer"
}

clean_up() {
    local status=$? name
    trap - EXIT INT TERM
    [ -z "${placing:-}" ] || kill "$placing" 2>/dev/null || true
    for name in "${!pids[@]}"; do
        kill "${pids[$name]}" 2>/dev/null || true
    done
    for name in "${!pids[@]}"; do
        while kill -0 "${pids[$name]}" 2>/dev/null; do sleep 0.1; done
    done
    stop_services
    if [ "$status" -eq 0 ] || [ "$status" -eq 130 ]; then
        rm -rf "$directory"
    else
        echo "FAILED: the logs are in $directory" >&2
    fi
    exit "$status"
}
trap clean_up EXIT
trap 'exit 130' INT TERM
