# shellcheck shell=bash
# Runs and checks the commands of a page. All commands share one shell, and the first failure ends it.
set -euo pipefail

WAIT_SECONDS=60
# The file with stdout of the latest command.
output=/dev/null

# An HTTP error must fail its command.
printf '%s\n' fail-with-body silent show-error >~/.curlrc

exec {transcript}>&1
trap 'show_output >&"$transcript"' EXIT

announce() { # LINE COMMAND
    show_output
    output=/dev/null
    echo "line $1: \$ $2"
}

run() { # STATUS COMMAND
    output=$(mktemp)
    if [ "$1" -eq 0 ]; then
        # Not in a condition, which would turn off `set -e` for the parts of the command.
        eval "$2" >"$output"
    else
        local status=0
        eval "$2" >"$output" || status=$?
        [ "$status" -eq "$1" ] || fail "the exit code is $status, not $1"
    fi
}

# Runs a command in the background, as if in another terminal, and waits for the condition.
start() { # COMMAND CONDITION
    output=$(mktemp)
    eval "exec $1" >"$output" &
    started=$!
    wait_until "! kill -0 $started || { $2; }"
    kill -0 "$started" || fail "the command has ended: $1"
}

# Stops the command that was started last.
stop() {
    local status=0
    kill "$started"
    wait "$started" || status=$?
    # An interrupted flotilla exits with 130, and a program without a handler with 143.
    [[ $status =~ ^(0|130|143)$ ]] || fail "the exit code after SIGTERM is $status"
}

wait_until() { # CONDITION
    local deadline=$((SECONDS + WAIT_SECONDS))
    until (set +o pipefail && eval "$1") >/tmp/condition.log 2>&1; do
        [ "$SECONDS" -lt "$deadline" ] || fail "still false after $WAIT_SECONDS s: $1"$'\n'"$(cat /tmp/condition.log)"
        sleep 0.1
    done
}

printed() { # TEXT
    grep -qF -- "$1" "$output"
}

output_matches() { # PATTERN
    tr -d '[:space:]' <"$output" | grep -P -- "$1" >/dev/null
}

expect_output() { # PATTERN
    output_matches "$1" || fail "the output does not match $1"
}

# Repeats a command until its output matches.
await_output() { # COMMAND PATTERN
    wait_until "eval ${1@Q} >$output; output_matches ${2@Q}"
}

show_output() {
    head -n 20 "$output" | cut -c 1-400
}

fail() {
    echo "$1" >&2
    exit 1
}
