# shellcheck shell=bash
# The servers and the data that pages assume. pages.toml calls these functions.

# shellcheck source=tests/manual/steps.sh
. /tmp/steps.sh

# The cluster of docs/getting-started.md.
start_cluster() { # OPTION...
    start "flotilla dev --nodes 3 --data-dir /tmp/flotilla $*" 'printed ready:'
}

# The same after docs/build-an-application.md, so that a guide fails if it takes a name of that tutorial.
start_tutorial_cluster() {
    start_cluster
    eval "$(code_block sh docs/build-an-application.md)"
}

# The endpoint of docs/push.md. It prints to /tmp/received.
start_receiver() {
    code_block python docs/push.md >/tmp/receiver.py
    start 'python3 /tmp/receiver.py >/tmp/received' 'nc -z 127.0.0.1 9910'
}

start_cluster_with_authentication() {
    flotilla key generate >/tmp/bootstrap.key
    start_cluster --set auth.enabled=on --set auth.bootstrap_key_file=/tmp/bootstrap.key "$@"
    export FLOTILLA_TOKEN_FILE=/tmp/bootstrap.key
    TOKEN=$(cat /tmp/bootstrap.key)
    export TOKEN
}

# A node of the cluster of several machines in docs/installation.md.
start_machine() { # ID OPTION...
    start "flotilla server --data-dir /tmp/machine-$1 --cluster-name shop --node-id $1 --listen-host 10.0.0.$1 ${*:2} 2>/tmp/machine-$1.log" \
        "nc -z 10.0.0.$1 7401"
    machines[$1]=$started
}

stop_machine() { # ID SIGNAL
    kill -s "$2" "${machines[$1]}"
    wait_until "flotilla cluster status | grep -E '^ *$1 +no '"
}

start_founders() { # ID...
    local id
    for id in "$@"; do
        start_machine "$id" --cluster-nodes 1=10.0.0.1,2=10.0.0.2,3=10.0.0.3
    done
    wait_until 'flotilla cluster status --check --bootstrap 10.0.0.1'
}

# A topic with records in all its partitions.
create_orders() {
    flotilla topic create orders --partitions 6
    seq 1200 | sed 's/.*/&:&/' | flotilla produce orders --key-separator :
}

# The same database as in the container of docs/change-capture.md.
start_postgres() {
    local programs
    programs=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort --version-sort | tail -n 1)
    echo postgres >/tmp/postgres.password
    "$programs/initdb" --pgdata /tmp/postgres --username postgres --pwfile /tmp/postgres.password --auth scram-sha-256 --no-sync >/dev/null
    "$programs/pg_ctl" start --silent --pgdata /tmp/postgres --log /tmp/postgres.log --options '-k /tmp -c wal_level=logical'
}

postgres_url=postgres://postgres:postgres@127.0.0.1:5432/postgres

sql() { # STATEMENT...
    psql --quiet --set ON_ERROR_STOP=1 "$postgres_url" "${@/#/--command=}"
}

create_orders_table() {
    sql 'CREATE TABLE orders (id int PRIMARY KEY, item text)' "INSERT INTO orders SELECT generate_series(1, 1400), 'pen'"
}

create_connector() { # NAME OPTION...
    flotilla connector create "$@" --database "$postgres_url" --tables public.orders --replica-identity-full
    wait_for_streaming "$1"
}

wait_for_streaming() { # CONNECTOR
    wait_until "flotilla connector status $1 | grep -w streaming"
}

# Prints the first code block in this language, by default that of the page under test.
code_block() { # LANGUAGE [PAGE]
    awk -v opening="\`\`\`$1" 'inside && /^```/ { exit } inside { print } $0 == opening { inside = 1 }' "${2:-/tmp/page.md}"
}
