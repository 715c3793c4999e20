#!/usr/bin/env bash
# Writes a test snapshot with a real etcd, and prints the member's status. Usage: write.sh ETCD_DIR CLIENT_PORT PEER_PORT FILE.gz
set -euo pipefail
bin=$1 url=http://127.0.0.1:$2 peer=http://127.0.0.1:$3 work=$(mktemp -d)
"$bin/etcd" --data-dir "$work/data" --listen-client-urls "$url" --advertise-client-urls "$url" --listen-peer-urls "$peer" \
    --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" 2>/dev/null &
trap 'kill "$!"; wait; rm -rf -- "$work"' EXIT
ctl() { ETCDCTL_API=3 "$bin/etcdctl" --endpoints "$url" "$@"; }
put() { head -c "$2" /dev/zero | tr '\0' v | ctl put "$1" "${@:3}" >/dev/null; }
until ctl endpoint health >/dev/null 2>&1; do sleep 0.1; done

put gone 1000000
ctl del gone >/dev/null
for size in 10 20 30; do put /app/users/a "$size"; done
ctl compaction --physical 5 >/dev/null
put /app/users/b 50000
put /app/jobs/again 7
ctl del /app/jobs/again >/dev/null
put /app/jobs/again 9
put /app/jobs/deleted 100
ctl del /app/jobs/deleted >/dev/null
put lock 1 --lease "$(ctl lease grant 600 | cut -d ' ' -f 2)"
ctl lease grant 600 >/dev/null
ctl snapshot save "$work/snapshot.db" >/dev/null 2>&1
gzip -9n <"$work/snapshot.db" >"$4"
ctl endpoint status -w json
