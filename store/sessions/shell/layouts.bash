# Runs a lone member on generated combinations of mounts, links, layers and permissions.

fixtures=$SESSIONS/../programs/daemon/tests/process
kinds=(plain link bind disk layer)
wal_dirs=('' data/member/wal data/member outside ./data/../data/member/wal/)
modes=(700:data/member 2770:data/member 500:data/member 500:data/member/snap 500:data/member/wal)

# Without capabilities, root obeys permissions like any owner.
as_owner=(setpriv --bounding-set=-all --inh-caps=-all)

# Turns a folder into a link, a mount point or an image's layer with the same content.
# Usage: turn FOLDER KIND
turn() {
    [ "$2" != plain ] || return 0
    local away=$PWD/away-${1##*/}
    [ ! -f "$1" ] || rm "$1"
    mkdir -p "$1" && cp -a "$1" "$away" && rm -r "$1" || return
    [ "$2" = link ] || mkdir "$1"
    case $2 in
    link) ln -s "$away" "$1" ;;
    bind) mount --bind "$away" "$1" ;;
    disk) mount -t tmpfs none "$1" && cp -a "$away/." "$1" && mkdir "$1/lost+found" ;;
    layer)
        mkdir "$away".{upper,work} &&
            mount -t overlay -o "userxattr,lowerdir=$away,upperdir=$away.upper,workdir=$away.work" none "$1"
        ;;
    esac
}

files_for_takeover() {
    local log=${wal_dir:-data/member/wal}
    mkdir -p data/member/snap "$log" && cp "$fixtures/etcd-restored/db" data/member/snap &&
        cp "$fixtures/etcd-restored/log" "$log/0000000000000000-0000000000000000.wal"
}

files_for_upgrade() {
    local log=${wal_dir:-data/member}
    mkdir -p data/member/wal "$log" && echo note | tee data/member/snap >data/member/wal/README &&
        zcat "$fixtures/format-2/manifest.gz" >data/member/state.redb &&
        zcat "$fixtures/format-2/segment.gz" >data/member/state-0000000002.seg &&
        zcat "$fixtures/format-2/log.gz" >"$log/wal-0000000000000001-0000000000000000.log"
}

# Fails if the member ends instead of serving.
serves() {
    start one "${as_owner[@]}" etcd "${flags[@]}"
    until grep -q 'ready to serve client requests' one.log; do
        kill -0 $! 2>/dev/null || return
        sleep 0.05
    done
}

allow() { [ ! -d "${mode#*:}" ] || chmod u+w "${mode#*:}"; }

# A step may fail only for lack of a permission, and must succeed once it has that permission.
once_allowed() {
    "$@" || { [ "${mode%:*}" = 500 ] && grep -q 'Permission denied' one.log && allow && "$@"; }
}

tool() { "${as_owner[@]}" "$@" >one.log 2>&1; }
contents() { find -L data ${wal_dir:+"$wal_dir"} -type f ! -name lock -exec md5sum {} + | sort -u; }
has_greeting() { [ "$(etcdctl get greeting --print-value-only)" = "$1" ]; }

try_start() { once_allowed serves; }

# A restore without the flag must also suit a member whose flag names a default place.
try_restore() {
    local given=(--data-dir data)
    [ "$wal_dir" != outside ] || given=("${flags[@]}")
    once_allowed tool etcdutl snapshot restore "$fixtures/etcd-restored/db" --skip-hash-check "${given[@]}" &&
        once_allowed serves && has_greeting 'hello 4'
}

try_takeover() {
    contents >before
    if ! tool etcd takeover check "${flags[@]}"; then
        ! serves && contents | diff before - && allow && tool etcd takeover check "${flags[@]}" || return
    fi
    serves && stop one && tool etcd takeover undo "${flags[@]}" && contents | diff before - &&
        [ ! -e data/member/snap/.touch ] && serves && has_greeting 'hello 4'
}

# The way back needs the place of the log, which a member records only in a writable `wal`.
try_upgrade() {
    once_allowed serves && eventually grep -q 'raised the data format to 3' one.log && stop one &&
        allow && serves && stop one &&
        tool etcdutl migrate --data-dir data --data-format 2 && [ -f "$(echo "${wal_dir:-data/member}"/wal-*.log)" ] &&
        serves && eventually grep -q 'raised the data format to 3' one.log && has_greeting 'hello 2'
}

survives_restart() {
    etcdctl put greeting last >/dev/null && crash one && allow &&
        find -L data ${wal_dir:+"$wal_dir"} -type f -name '*.log*' -delete &&
        serves && has_greeting last && stop one &&
        [ -d data/member/wal ] && [ -S data/member/snap/db ] && [ -d data/member/snap/.touch ]
}

# Usage: try_layout EVENT KIND_OF_DATA KIND_OF_MEMBER KIND_OF_SNAP KIND_OF_WAL WAL_DIR MODE:FOLDER
try_layout() {
    local wal_dir=$6 mode=$7 flags=(--data-dir data --wal-dir "$6")
    case $1 in takeover | upgrade) "files_for_$1" || return ;; esac
    turn data "$2" && turn data/member "$3" && turn data/member/snap "$4" && turn data/member/wal "$5" || return
    [ ! -d "${mode#*:}" ] || chmod "${mode%:*}" "${mode#*:}"
    "try_$1" && survives_restart || return
    # A new database belongs on the disk that the operator has provided for it.
    [ "$1" = upgrade ] || [ "$4" = plain ] || [ -f data/member/snap/state.redb ]
}

# The 25 rows are an orthogonal array: any two columns have each pair of values once. SHIFT gives other rows.
# Usage: layouts EVENT SHIFT
layouts() {
    local a b row passed=0
    for a in {0..4}; do for b in {0..4}; do
        row=("$1" "${kinds[a]}" "${kinds[b]}" "${kinds[(a + b + $2) % 5]}" "${kinds[(a + 2 * b) % 5]}"
            "${wal_dirs[(a + 3 * b + 2 * $2) % 5]}" "${modes[(a + 4 * b) % 5]}")
        mkdir -p row && mount -t tmpfs none row && cd row || return
        if try_layout "${row[@]}"; then ((++passed)); else
            echo "failed: ${row[*]}" && tail -n 2 one.log
            crash one
        fi
        cd .. && umount --lazy row
    done; done
    echo "$passed passed"
}
