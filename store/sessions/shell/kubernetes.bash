# Helpers that run kube-apiserver on the cluster, write through it, and check that no acknowledged object is lost.
# They use the authority `ca` and its certificate `client` towards the members.

# Usage: api PATH ARGUMENT_OF_CURL...
api() {
    curl -sSf -m 60 --cacert kubernetes.crt --cert admin.crt --key admin.key "https://127.0.0.1:6443$1" "${@:2}"
}

kubernetes_certificates() {
    authority kubernetes && certificate kubernetes apiserver && certificate kubernetes accounts &&
        SUBJECT=/O=system:masters/CN=admin certificate kubernetes admin
}

# Usage: apiserver FLAG...
apiserver() {
    local program=$RELEASES/kubernetes-1.34.3/kube-apiserver
    [ -x "$program" ] || { echo "run .ci/build-release kubernetes-1.34.3" && exit 1; }
    start apiserver "$program" --etcd-servers "$(endpoints)" \
        --etcd-cafile ca.crt --etcd-certfile client.crt --etcd-keyfile client.key \
        --bind-address 127.0.0.1 --advertise-address 10.0.0.1 --service-cluster-ip-range 10.96.0.0/16 \
        --tls-cert-file apiserver.crt --tls-private-key-file apiserver.key --client-ca-file kubernetes.crt \
        --service-account-issuer test --service-account-key-file accounts.crt \
        --service-account-signing-key-file accounts.key "$@"
    eventually api /readyz >/dev/null
}

# Usage: objects_into FILE write|watch|burst
objects_into() { exec python "$CLIENTS/python/kubernetes_load.py" "$2" >>"$1"; }

# Prints the last event of each object as `RESOURCE_VERSION NAME VALUE`.
last_watched() { awk '{ last[$2] = $0 } END { for (name in last) print last[name] }' watched | sort; }

api_has_watched_objects() {
    api /api/v1/namespaces/load/configmaps |
        jq -r '.items[] | "\(.metadata.resourceVersion) \(.metadata.name) \(.data.value)"' | sort |
        diff - <(last_watched)
}

member_has_watched_objects() {
    etcdctl --endpoints "$(url "$1")" get /registry/configmaps/load/ --prefix --keys-only -w json |
        jq -r '.kvs[] | "\(.mod_revision) \(.key | @base64d | split("/")[-1])"' | sort |
        diff - <(last_watched | cut -d' ' -f1,2)
}

# Checks that the API server and every member have exactly what the watcher saw, and that it saw each event once and in
# order. Prints the acknowledged writes that are missing. Stop the writer first.
no_object_is_lost() {
    local number
    for number in 1 2 3; do eventually member_has_watched_objects "$number"; done
    eventually api_has_watched_objects
    sort --check --numeric-sort --unique watched
    comm -23 <(sort acknowledged) <(sort watched) | sed 's/^/lost: /'
}

# Starts a cluster and an API server, and prints the members' CPU time for a fixed number of writes.
kubernetes_cpu_seconds() {
    local before
    authority ca && certificate ca server && certificate ca peer && certificate ca client && kubernetes_certificates
    export SCHEME=https ETCDCTL_CACERT=ca.crt ETCDCTL_CERT=client.crt ETCDCTL_KEY=client.key
    cluster --cert-file server.crt --key-file server.key --trusted-ca-file ca.crt --client-cert-auth \
        --peer-cert-file peer.crt --peer-key-file peer.key --peer-trusted-ca-file ca.crt --peer-client-cert-auth
    apiserver --profiling=false
    api /api/v1/namespaces --json '{"metadata": {"name": "load"}}' >/dev/null || return
    before=$(cpu_ticks m1 m2 m3)
    (objects_into acknowledged burst) || return
    # Both servers commit their last writes within this time.
    sleep 1.5
    jq -n "($(cpu_ticks m1 m2 m3) - $before) / $(getconf CLK_TCK)"
}

# The controller manager exits if it cannot renew its lease for ten seconds.
controller_manager() {
    jq -n '{
        apiVersion: "v1", kind: "Config", "current-context": "test",
        clusters: [{name: "test", cluster: {server: "https://127.0.0.1:6443", "certificate-authority": "kubernetes.crt"}}],
        users: [{name: "test", user: {"client-certificate": "admin.crt", "client-key": "admin.key"}}],
        contexts: [{name: "test", context: {cluster: "test", user: "test"}}]
    }' >kubeconfig
    start manager "$RELEASES/kubernetes-1.34.3/kube-controller-manager" --kubeconfig kubeconfig --secure-port 0 \
        --flex-volume-plugin-dir "$PWD/plugins" --controllers '*,-root-ca-certificate-publisher-controller'
}

# Creates a namespace, and waits until the controller manager has given it a service account.
managed_namespace() {
    api /api/v1/namespaces --json "{\"metadata\": {\"name\": \"$1\"}}" >/dev/null &&
        eventually api "/api/v1/namespaces/$1/serviceaccounts/default" >/dev/null
}
