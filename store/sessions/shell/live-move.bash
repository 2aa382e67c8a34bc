# Helpers for `detcd takeover live`. The command for the member mN has the name dN.

declare -A pids

# Usage: move NUMBER...
move() {
    local number
    for number; do
        # The shell would report each etcd that the command kills.
        disown "${pids[m$number]}" 2>/dev/null
        start "d$number" etcd takeover live --pid "${pids[m$number]}"
    done
}

# Usage: says NAME PATTERN
says() { eventually grep -q "^detcd: .*$2" "$1.log"; }

# Usage: moved NUMBER...
moved() {
    local number
    for number; do says "d$number" 'is now the member' && ready "d$number"; done
}

# Prints the members whose first process still runs.
on_etcd() {
    local name
    for name in m1 m2 m3; do [ ! -e "/proc/${pids[$name]}/exe" ] || echo "$name"; done | xargs
}

fill() { "$CLIENTS/target/go/move" fill "$(endpoints)" "$1" 2>fill.log; }
start_observer() { touch puts && start observer "$CLIENTS/target/go/move" observe "$(endpoints)" puts && puts_continue 100; }
# Usage: puts_continue COUNT
puts_continue() { eventually has_lines $(($(wc -l <puts) + $1)) puts; }
verdict() { puts_continue 400 && stop observer && cat observer.log; }

# Appends the longest gaps between the times in FILE to a report. No test depends on them.
# Usage: note_pause FILE LABEL
note_pause() {
    local switch
    switch=$(date +%s.%N -d "$(grep -h '"killing etcd"' d?.log | jq -r .ts | sort | sed -n 1p)") || return
    sort -n "$1" | awk -v at="$switch" -v label="$2" -v machine="load $(cut -d' ' -f1 /proc/loadavg) on $(nproc) cores" '
        NR > 1 && $1 - last > gap[$1 > at] { gap[$1 > at] = $1 - last }
        { last = $1 }
        END { printf "%s: %.2f s before the switch, %.2f s from then on, %s\n", label, gap[0], gap[1], machine }
    ' >>"$CLIENTS/target/live-move-pauses.txt"
}
