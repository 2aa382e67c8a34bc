# Helpers that write to the cluster with etcd's Go client, and check that no acknowledged write is lost.

# Usage: load_into FILE write|watch
load_into() { exec "$CLIENTS/target/go/load" "$2" "$(endpoints)" >>"$1"; }

start_writer() { touch acknowledged && start writer load_into acknowledged write && load_continues; }
start_load() { start watcher load_into watched watch && start_writer; }

load_continues() { eventually has_lines $(($(wc -l <acknowledged) + 100)) acknowledged; }

# Prints the keys under /load/ on one member as `REVISION KEY VALUE`, the format of the `load` program.
stored() {
    etcdctl --endpoints "$(url "$1")" get /load/ --prefix --sort-by=MODIFY -w json |
        jq -r '.kvs[] | "\(.mod_revision) \(.key | @base64d) \(.value | @base64d)"'
}

has_what_was_watched() { stored "$1" | diff - watched; }

# Checks that every member stores exactly what the watcher saw, and prints the acknowledged writes that are missing.
# Keys can be compared with events, because each key is written only once. Stop the writer first.
nothing_is_lost() {
    local number
    for number in 1 2 3; do eventually has_what_was_watched "$number"; done
    comm -23 <(sort acknowledged) <(sort watched) | sed 's/^/lost: /'
}
