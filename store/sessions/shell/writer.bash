# Helpers that write to the cluster with etcdctl. Unlike those of load.bash, they need no Go program, and each write has
# a new connection.

# Puts keys forever, and appends the acknowledged ones to the file `written`. A failed put may have taken effect, so
# each attempt uses a new key.
put_forever() {
    local number=0
    while ((++number)); do
        if etcdctl --endpoints "$(endpoints)" put "/written/$number" value >/dev/null; then
            echo "/written/$number" >>written
        fi
        sleep 0.05
    done
}

start_writes() { touch written && start writes put_forever && writes_continue; }

writes_continue() { eventually has_lines $(($(wc -l <written) + 5)) written; }

# Stops the writes, and prints each acknowledged key that a member lacks.
no_write_is_lost() {
    local number
    stop writes
    for number in 1 2 3; do
        eventually etcdctl --endpoints "$(url "$number")" get /written/ --prefix --keys-only | sort >kept
        sort written | comm -23 - kept | sed "s/^/m$number lost /"
    done
}
