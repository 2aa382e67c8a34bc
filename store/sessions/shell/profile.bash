# Sets up the environment and loads the helper functions for a shell test.

unset BASH_ENV
set -o pipefail
ip link set lo up
# etcdctl's default timeouts are too short for a busy machine.
export ETCDCTL_DIAL_TIMEOUT=30s ETCDCTL_COMMAND_TIMEOUT=30s
export FILES=$SESSIONS/files RELEASES=$CLIENTS/target/releases

. "$SESSIONS/shell/waiting.bash"
. "$SESSIONS/shell/processes.bash"
. "$SESSIONS/shell/cluster.bash"
. "$SESSIONS/shell/certificates.bash"
. "$SESSIONS/shell/load.bash"
. "$SESSIONS/shell/writer.bash"
. "$SESSIONS/shell/kubernetes.bash"
. "$SESSIONS/shell/procfile.bash"
. "$SESSIONS/shell/live-move.bash"
