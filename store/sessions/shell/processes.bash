# Background processes. Each has a name, and its output is in NAME.log.

declare -A pids

# Usage: start NAME COMMAND...
start() {
    : >"$1.log"
    "${@:2}" >>"$1.log" 2>&1 &
    pids[$1]=$!
}

# Usage: end_by SIGNAL NAME...
end_by() {
    local name
    for name in "${@:2}"; do kill "-$1" "${pids[$name]}" || echo "$name had ended before"; done
    for name in "${@:2}"; do wait "${pids[$name]}" || true; done
} 2>/dev/null

stop() { end_by TERM "$@"; }
crash() { end_by KILL "$@"; }

# Waits until the named members serve.
ready() {
    local name
    for name; do eventually grep -q 'ready to serve client requests' "$name.log"; done
}

# Prints the address and the program of each listening TCP socket.
listeners() { ss -Hltnp | awk '{ split($6, process, "\""); print $4, process[2] }' | sort; }

# Usage: cpu_ticks NAME...
cpu_ticks() {
    local name
    for name in "$@"; do cat "/proc/${pids[$name]}/stat"; done | awk '{ sum += $14 + $15 } END { print sum }'
}
