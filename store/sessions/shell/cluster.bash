# Helpers for a cluster of the members m1, m2 and m3 on 127.0.0.1 to 127.0.0.3. The variable SCHEME sets the URL scheme
# (default `http`), and SERVER sets the server program (default `etcd`).

url() { echo "${SCHEME:-http}://127.0.0.$1:${2:-2379}"; }
endpoints() { echo "$(url 1),$(url 2),$(url 3)"; }

# Runs a command with the flags that both the server and `snapshot restore` need for a member.
# Usage: as_member NUMBER COMMAND...
as_member() {
    "${@:2}" --name "m$1" --data-dir "m$1.etcd" --initial-advertise-peer-urls "$(url "$1" 2380)" \
        --initial-cluster "m1=$(url 1 2380),m2=$(url 2 2380),m3=$(url 3 2380)"
}

# Usage: member NUMBER FLAG...
member() {
    as_member "$1" start "m$1" "${SERVER:-etcd}" "${@:2}" --listen-peer-urls "$(url "$1" 2380)" \
        --listen-client-urls "$(url "$1")" --advertise-client-urls "$(url "$1")"
}

healthy() { eventually etcdctl --endpoints "$(endpoints)" endpoint health >/dev/null; }

# Usage: cluster FLAG...
cluster() {
    local number
    for number in 1 2 3; do member "$number" "$@"; done
    healthy
}

# Prints the id of the member whose line in the member list contains the text.
member_id() { eventually etcdctl member list | grep -F "$1" | cut -d, -f1; }
