# Starts processes of the repository's Procfile, with the server under the name `etcd`.
# Usage: process NAME...
process() {
    local name flags
    for name; do
        read -ra flags < <(grep "^$name: " "$CLIENTS/../../Procfile" | cut -d' ' -f3-) || return
        start "$name" etcd "${flags[@]}"
    done
}
