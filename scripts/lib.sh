# shellcheck shell=bash
# shellcheck disable=SC2034 # its variables are for those that source it
#
# What the scripts beside this one share. Sourced, never run; bash 3.2 and later.

root=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")/.." && pwd -P)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/cetcd
# The commit of the last release, which the tests upgrade from and go back to.
last_release=2edcf47b

# Colours only for a person: a terminal, no NO_COLOR, no CI.
if [ -t 1 ] && [ -z "${NO_COLOR:-}" ] && [ "${CI:-}" != true ] && [ "${TERM:-dumb}" != dumb ]; then
    bold=$'\033[1m' dim=$'\033[2m' red=$'\033[31m' green=$'\033[32m' plain=$'\033[0m'
else
    bold='' dim='' red='' green='' plain=''
    export CARGO_TERM_COLOR=never
fi

note() { printf '    %s\n' "$*"; }
warn() { printf '%swarning:%s %s\n' "$red" "$plain" "$*" >&2; }
die() {
    printf '%serror:%s %s\n' "$red" "$plain" "$1" >&2
    shift
    for line in "$@"; do printf '       %s\n' "$line" >&2; done
    exit 1
}

# ---- phases: what is being done, and how long each took ------------------------------------------------

milliseconds() {
    if [ -n "${EPOCHREALTIME:-}" ]; then
        local micros=${EPOCHREALTIME/[.,]/}
        echo "${micros%???}"
    else
        echo "$(($(date +%s) * 1000))"
    fi
}

# seconds MILLISECONDS: 12345 → 12.3 s
seconds() { printf '%d.%d s' "$(($1 / 1000))" "$(($1 % 1000 / 100))"; }

started=$(milliseconds)
phase_names=()
phase_times=()
phase_name=''
phase_start=0

# phase WORDS: the next thing begins; whatever was under way has ended.
phase() {
    phase_end
    phase_name=$1
    phase_start=$(milliseconds)
    printf '%s==> %s%s\n' "$bold" "$1" "$plain"
}

phase_end() {
    [ -n "$phase_name" ] || return 0
    local took=$(($(milliseconds) - phase_start))
    phase_names+=("$phase_name")
    phase_times+=("$took")
    printf '%s    took %s%s\n' "$dim" "$(seconds "$took")" "$plain"
    phase_name=''
}

# The table at the end.
phase_table() {
    phase_end
    local i
    printf '\n'
    for ((i = 0; i < ${#phase_names[@]}; i++)); do
        printf '%10s  %s\n' "$(seconds "${phase_times[i]}")" "${phase_names[i]}"
    done
    printf '%10s  in all\n' "$(seconds "$(($(milliseconds) - started))")"
}

# ---- what is on the machine ----------------------------------------------------------------------------

need_cargo() {
    if command -v cargo >/dev/null; then return 0; fi
    # A fresh install is on no PATH until the next login.
    if [ -x "${CARGO_HOME:-$HOME/.cargo}/bin/cargo" ]; then
        PATH=${CARGO_HOME:-$HOME/.cargo}/bin:$PATH
        export PATH
        return 0
    fi
    die "cargo is not installed. It is needed to build cetcd." \
        "Install Rust $(oldest_rust) or later from https://rustup.rs, then run this again." \
        "etcd's client needs a C compiler too: apt install build-essential."
}

oldest_rust() { sed -n 's/^rust-version *= *"\(.*\)"/\1/p' "$root/Cargo.toml"; }

# Checks the compilers, so that a problem is reported before a long build and not in the middle of it.
need_compilers() {
    need_cargo
    local found
    found=$("${RUSTC:-rustc}" --version) || die 'rustc does not run.' 'Install a toolchain: rustup default stable'
    read -r _ found _ <<<"$found"
    printf '%s\n' "$(oldest_rust)" "$found" | sort -VC ||
        die "Rust $found is too old. cetcd needs $(oldest_rust) or later." \
            'Run `rustup update`, or install Rust from https://rustup.rs.'
    ${CC:-cc} --version >/dev/null 2>&1 ||
        die "the C compiler ${CC:-cc} does not run." 'Install one. On Debian and Ubuntu: apt install build-essential'
}

# ---- the data directory and what runs in it ------------------------------------------------------------

# The directory of `make up`, absolute. It need not exist. Another checkout's is refused: a shell that sourced its env.sh
# still names it, and `make down` would remove it.
data_dir() {
    local dir=${CETCD_DATA_DIR:-$root/.cetcd} maker
    case $dir in /*) ;; *) dir=$PWD/$dir ;; esac
    if [ -d "$dir" ]; then dir=$(cd -- "$dir" && pwd -P); fi
    maker=$(cat -- "$dir/$marker" 2>/dev/null || true)
    if [ "$dir" != "$root/.cetcd" ] && [ -n "$maker" ] && [ "$maker" != "$root" ] && [ -d "$maker" ]; then
        die "CETCD_DATA_DIR names $dir, which belongs to the checkout $maker. Nothing was changed." \
            "For the clusters of this checkout: unset CETCD_DATA_DIR. For those: run make in $maker."
    fi
    printf '%s\n' "${dir%/}"
}

# Written by `make up` into the directories that it made: `make down` removes no other. It names the checkout.
marker=.made-by-make-up

# is_ours PID WORDS: whether a process that carries the mark is what serve starts: an etcd or its tool, an endpoint, a
# Prometheus or a Grafana. A shell that inherited the mark, and what runs in it, are somebody's work.
is_ours() {
    local word
    for word in "$(readlink "/proc/$1/exe" 2>/dev/null)" "${@:2:5}"; do
        word=${word##*/}
        case ${word%' (deleted)'} in etcd | etcdutl | cetcd | prometheus | grafana | grafana-server) return 0 ;; esac
    done
    return 1
}

# runs_as PID USER: whether it has the rights of that user ID.
runs_as() { [ "$(awk '$1 == "Uid:" { print $3 }' "/proc/$1/status" 2>/dev/null)" = "$2" ]; }

# cetcd_processes DIR: `PID KIND` of every process that serves from DIR, KIND one of serve, member.
# A member, endpoint or Prometheus carries CETCD_MEMBER=<its directory> in its environment, so that it is found even when
# serve is gone; anyone may carry that, so it also runs as the owner of DIR, names DIR in its command line and is_ours.
# The processes of a restore or a restore test carry CETCD_DRILL instead, and count as members.
# serve is known by its binary's name and its --data-dir. An editor or `tail -f` on a file in DIR is none of these.
cetcd_processes() {
    local dir=$1 pid user arguments value words previous serves here owner
    owner=$(stat -c %u -- "$dir" 2>/dev/null || stat -f %u -- "$dir" 2>/dev/null || id -u)
    if [ ! -r /proc/self/environ ]; then
        # No /proc (macOS): environments and command lines in one, as ps shows them.
        ps -Axwwo pid=,uid=,command= -E 2>/dev/null | while read -r pid user arguments; do
            [ "$user" = "$owner" ] || continue
            case $arguments in
            *"$dir/"*" CETCD_MEMBER=$dir/"* | *"$dir/"*" CETCD_DRILL=$dir/"*) echo "$pid member" ;;
            *cetcd" serve "*"--data-dir $dir"*) echo "$pid serve" ;;
            esac
        done
        return 0
    fi
    for pid in /proc/[0-9]*; do
        pid=${pid#/proc/}
        [ "$pid" != "$$" ] && [ -r "/proc/$pid/environ" ] || continue
        words=()
        while IFS= read -r -d '' value; do words+=("$value"); done 2>/dev/null <"/proc/$pid/cmdline" || continue
        while IFS= read -r -d '' value; do
            case $value in "CETCD_MEMBER=$dir/"* | "CETCD_DRILL=$dir/"*) ;; *) continue ;; esac
            case "${words[*]-}" in *"$dir/"*) ;; *) continue 2 ;; esac
            ! is_ours "$pid" "${words[@]}" || ! runs_as "$pid" "$owner" || echo "$pid member"
            continue 2
        done 2>/dev/null <"/proc/$pid/environ" || continue
        case $(readlink "/proc/$pid/exe" 2>/dev/null) in */cetcd | */cetcd' (deleted)') ;; *) continue ;; esac
        previous='' serves='' here=''
        for value in ${words[@]+"${words[@]}"}; do
            case $value in serve) serves=yes ;; esac
            case $previous$value in "--data-dir$dir" | "--data-dir=$dir") here=yes ;; esac
            previous=$value
        done
        [ -z "$serves" ] || [ -z "$here" ] || ! runs_as "$pid" "$owner" || echo "$pid serve"
    done
}

# of_kind KIND DIR: the PIDs of that kind.
of_kind() { cetcd_processes "$2" | sed -n "s/ $1\$//p"; }

# end_processes KIND DIR: asks them to end, and makes them after ten seconds.
end_processes() {
    local kind=$1 dir=$2 pids tries
    pids=$(of_kind "$kind" "$dir")
    [ -n "$pids" ] || return 0
    # shellcheck disable=SC2086 # one argument a PID
    kill $pids 2>/dev/null || true
    for ((tries = 0; tries < 100; tries++)); do
        pids=$(of_kind "$kind" "$dir")
        [ -n "$pids" ] || return 0
        sleep 0.1
    done
    # shellcheck disable=SC2086
    kill -9 $pids 2>/dev/null || true
    for ((tries = 0; tries < 20; tries++)); do
        [ -n "$(of_kind "$kind" "$dir")" ] || return 0
        sleep 0.1
    done
    die "process $(echo "$pids" | tr '\n' ' ')did not exit; it may be stuck in the kernel"
}

# ---- HTTP without curl ---------------------------------------------------------------------------------

# http_status HOST PORT PATH: the status code, or nothing where nobody answers in two seconds.
http_status() (
    exec 2>/dev/null
    exec 3<>"/dev/tcp/$1/$2" || exit 0
    printf 'GET %s HTTP/1.1\r\nHost: %s:%s\r\nConnection: close\r\n\r\n' "$3" "$1" "$2" >&3
    read -r -t 2 _ code _ <&3 || exit 0
    printf '%s' "${code:-}"
)

# Whether anything accepts connections there.
port_taken() (exec 2>/dev/null && exec 3<>"/dev/tcp/$1/$2")

# What listens on that port, in words, as far as this user may know.
who_listens() {
    local who=''
    if command -v ss >/dev/null; then
        who=$(ss -Hltnp "sport = :$1" 2>/dev/null | sed -n 's/.*users:((\("[^"]*",pid=[0-9]*\).*/\1/p' | head -n 1)
    elif command -v lsof >/dev/null; then
        who=$(lsof -nP -iTCP:"$1" -sTCP:LISTEN 2>/dev/null | awk 'NR == 2 { print $1 ", pid " $2 }')
    fi
    printf '%s' "${who:-another program}"
}

# ---- pages that keep what was measured -----------------------------------------------------------------

# revision_besides PAGE: what is measured; nothing outside a repository. A change of the page itself does not count.
revision_besides() {
    local revision
    revision=$(git rev-parse --short HEAD 2>/dev/null) || return 0
    [ -z "$(git status --porcelain --untracked-files=no -- . ":!$1" 2>/dev/null)" ] || revision="$revision with changes"
    printf '%s\n' "$revision"
}

# put_figures PAGE FILE [NAME]: what FILE holds takes the place of what is between the page's two marks of that name
# (`figures` where none is given).
put_figures() {
    local new
    new=$(mktemp "$1.XXXXXX")
    awk -v figures="$2" -v name="${3:-figures}" '
        index($0, "<!-- " name ": end") == 1 { skip = 0 }
        !skip { print }
        index($0, "<!-- " name ": begin") == 1 { skip = 1; print ""; while ((getline line < figures) > 0) print line; if (line != "") print "" }
    ' "$1" >"$new"
    chmod --reference="$1" "$new"
    mv -- "$new" "$1"
}

# need_measured_binary: exports CETCD_BIN as an absolute path. If it is unset, the release binary is built.
need_measured_binary() {
    if [ -z "${CETCD_BIN:-}" ]; then
        need_cargo
        (cd -- "$root" && build_release release)
        CETCD_BIN=${CARGO_TARGET_DIR:-$root/target}/release/cetcd
    fi
    [ -f "$CETCD_BIN" ] && [ -x "$CETCD_BIN" ] || die "$CETCD_BIN is not a program." 'Pass the path of a cetcd binary.'
    CETCD_BIN=$(realpath -s -- "$CETCD_BIN")
    export CETCD_BIN
}

# python_benchmark NAME [OPTION...]: runs tests/python/benchmarks/NAME.py. A run of the release build with the default data
# replaces the table NAME in bench/README.md.
python_benchmark() {
    local name=$1 release=${CARGO_TARGET_DIR:-$root/target}/release/cetcd argument previous='' help='' status=0 python etcd table
    shift
    for argument; do
        case $argument in --cetcd=*) CETCD_BIN=${argument#*=} ;; -h | --help) help=yes ;; esac
        [ "$previous" != --cetcd ] || CETCD_BIN=$argument
        previous=$argument
    done
    python=$("$root/scripts/test-env" python)
    local command=(env "PYTHONPATH=$root/tests/python" GRPC_VERBOSITY=NONE "$python" -B -m "benchmarks.$name")
    [ -z "$help" ] || exec "${command[@]}" --help

    need_measured_binary
    etcd=$(recommended_etcd)
    export CETCD_TEST_ETCD_VERSION=${etcd##*/}
    case $* in '' | --full) ;; *) exec "${command[@]}" "$@" ;; esac
    [ "$CETCD_BIN" -ef "$release" ] || exec "${command[@]}" "$@"

    table=$(mktemp)
    "${command[@]}" "$@" --table "$table" || status=$?
    if [ "$status" = 0 ]; then
        put_figures "$root/bench/README.md" "$table" "$name"
        note "replaced the table '$name' in bench/README.md"
    fi
    rm -f -- "$table"
    return "$status"
}

# write_env DATA LISTEN CETCD: what a shell needs to use the server of that data directory.
write_env() {
    (
        umask 077
        cat >"$1/env.sh" <<ENV
# Made by make up: source it to use this server with cetcd, tccli and the SDKs.
set -a
. $(printf %q "$1/credentials.env")
CETCD_ENDPOINT=http://$2
CETCD_DATA_DIR=$(printf %q "$1")
PATH=$(printf %q "$(dirname -- "$3")"):\$PATH
set +a
ENV
    )
}

# `make up` and the tests share these. CI and the weekly jobs choose the profile `test`, whose optimised dependencies pay
# off in a long run. Both profiles build into target/debug.
build_flags=(--profile "${CETCD_TEST_PROFILE:-dev}" --locked --all-features)

# build_server [CARGO_ARGUMENT...]: builds target/debug/cetcd. `--examples` makes Cargo apply the features of the
# dev-dependencies, without which the tests would compile most crates again.
# shellcheck disable=SC2120 # only scripts/test passes arguments
build_server() { cargo build "${build_flags[@]}" --bin cetcd --examples "$@" </dev/null; }

# build_release [PROFILE]: builds the binary that is shipped, as target/release/cetcd. It is static and has every feature.
# Only the last step gets the flag, because procedural macros cannot be linked statically.
build_release() {
    local libc
    libc=$(getconf GNU_LIBC_VERSION 2>/dev/null) || libc=''
    if [ -n "$libc" ] && ! printf '%s\n' 'glibc 2.34' "$libc" | sort -C -V; then
        die "a release needs glibc 2.34 or later to build (found $libc)." \
            "An older one loads name-service modules from the host, and crashes on other systems. Build it with the Dockerfile."
    fi
    cargo rustc --profile "${1:-release}" --locked -p cetcd --all-features --bin cetcd -- -C target-feature=+crt-static </dev/null
}

# unpack_release COMMIT FOLDER: writes the sources of an earlier release into an existing folder.
unpack_release() {
    git -C "$root" cat-file -e "$1^{commit}" 2>/dev/null ||
        die "this checkout does not have the commit $1." 'Use a Git clone. In a shallow one, run: git fetch --unshallow'
    git -C "$root" archive "$1" | tar -x -C "$2"
}

# Installs the recommended etcd of a new host, and prints its folder.
recommended_etcd() {
    local version
    version=$(awk '/^[0-9]/ && $4 ~ /host/ { print $3 }' "$root/deploy/helm/cetcd/etcd-lines.txt")
    "$root/scripts/versions" "$version" >&2 || return
    echo "${CETCD_ETCD_VERSIONS_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/cetcd/versions}/$version"
}

# profile_folder PROFILE: prints the name of the profile's folder in Cargo's target directory.
profile_folder() { case $1 in dev | test) echo debug ;; *) echo "$1" ;; esac; }

# Prints the commit that a release reports: CETCD_BUILD_COMMIT if it is set, or else HEAD, with `-dirty` after uncommitted
# changes. Prints nothing outside a repository.
build_commit() {
    if [ -n "${CETCD_BUILD_COMMIT:-}" ]; then
        echo "$CETCD_BUILD_COMMIT"
    elif [ -e "$root/.git" ]; then
        git -C "$root" describe --always --dirty --abbrev=40 --exclude='*'
    fi
}

# Prints the version in Cargo.toml.
source_version() { sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"/\1/p' "$root/Cargo.toml"; }
