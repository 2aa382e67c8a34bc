# Repeats a command until it succeeds, and prints its last output. Fails the whole test after PATIENCE seconds.
eventually() {
    local deadline=$((SECONDS + ${PATIENCE:-90})) output
    until output=$("$@" 2>.stderr); do
        if ((SECONDS > deadline)); then
            echo "never succeeded: $*: $output" >&2
            tail -n 5 .stderr ./*.log >&2
            exit 1
        fi
        sleep 0.3
    done
    [ -z "$output" ] || echo "$output"
}

# Succeeds if the command prints exactly TEXT.
# Usage: prints TEXT COMMAND...
prints() {
    local output
    output=$("${@:2}") || return
    echo "$output" >&2
    [ "$output" = "$1" ]
}

# Usage: has_lines COUNT FILE
has_lines() { (($(wc -l <"$2") >= $1)); }

# Runs etcdctl with short timeouts, for a request that is expected to get no answer.
impatient() { ETCDCTL_DIAL_TIMEOUT=1s ETCDCTL_COMMAND_TIMEOUT=1s etcdctl "$@"; }
