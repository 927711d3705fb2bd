# shellcheck shell=bash
# Shared by .ci/run and .ci/release: the cache, and named lanes with a table of their results.
#
# A script defines a function lane_NAME for each name in the array `all`, then calls `start "$@"`, `lanes` and `finish`.

# Tests fail instead of skipping, and never rewrite what they compare with.
export CI=true
unset UPDATE_GOLDENFILES SYNOD SYNOD_TEST_EARLIER SYNOD_TEST_FULL
# After a change, only what it affects is compiled again. A profile's own setting has no effect while CI is set. This one
# applies to every profile, so the lanes that build as users do unset it.
unset CARGO_INCREMENTAL
export CARGO_BUILD_INCREMENTAL=true
# As in tests/slow, so that all lanes share one build.
export CARGO_PROFILE_DEV_OPT_LEVEL=1
nextest=0.9.132

# The cache is a target directory per compiler. In it, Cargo keys dependencies by their locked versions, and the scripts
# key tools by version and earlier releases by commit. It holds no test result.
open_cache() {
  cache=${SYNOD_TEST_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/synod-ci}/rust-$(rustc -vV | sha256sum | cut -c 1-12)
  mkdir -p "$cache"
  cache=$(realpath "$cache")
  exec 9>"$cache/lock"
  flock --nonblock 9 || { echo "waiting for another run that uses $cache" && flock 9; }
  export CARGO_TARGET_DIR=$cache PATH=$PATH:$cache/nextest-$nextest/bin
}

# Cargo compares file times, so it would rebuild every crate of a new clone. The lanes run in a copy of the checkout, in
# which a file gets a new time exactly when its content changes.
enter_copy() {
  install_debian rsync &&
    rsync --recursive --links --perms --checksum --delete --delete-excluded --exclude /target ./ "$cache/source" &&
    cd "$cache/source" || exit
}

# Selects the lanes that are named, or all of them.
# shellcheck disable=SC2154
start() {
  local name
  for name; do
    [[ " ${all[*]} " == *" $name "* ]] || { echo "usage: $0 [LANE...], with the lanes: ${all[*]}" >&2 && exit 2; }
  done
  selected=("$@")
  [ $# != 0 ] || selected=("${all[@]}")
  open_cache
  logs=$PWD/target/ci/${0##*/}
  rm -rf "$logs"
  mkdir -p "$logs"
  enter_copy
  trap 'for job in $(jobs -p); do kill -- "-$job" 2>/dev/null; done' EXIT
}

# Whether any of these lanes is selected.
wants() {
  local name
  for name; do [[ " ${selected[*]} " != *" $name "* ]] || return 0; done
  return 1
}

# Selects the first lane if any of the others is selected.
needed_by() { if ! wants "$1" && wants "${@:2}"; then selected+=("$1"); fi; }

# Runs the selected ones of these lanes in order, in the background. The job has its own process group, so that all of
# it ends with the script.
lanes() {
  set -m
  for name; do if wants "$name"; then run_lane "$name"; fi; done </dev/null 9>&- &
  set +m
}

# A lane ends at its first failed command. Bash ignores `set -e` inside conditions, so never call this in one.
run_lane() {
  local TIMEFORMAT='%0R %0U %0S' status result=FAILED
  echo "== $1 started; its output goes to $logs/$1.log"
  { time { (set -e && "lane_$1") >"$logs/$1.log" 2>&1; }; } 2>"$logs/$1.time"
  status=$?
  [ "$status" != 0 ] || result=passed
  echo "$result $(tail -n 1 "$logs/$1.time")" >"$logs/$1.result"
  echo "== $1 $result" | flock "$logs" cat "$logs/$1.log" -
}

# Prints the table. Succeeds only if every selected lane has passed.
finish() {
  wait
  local name result wall user system failed=0
  # Repeated here, because a CI service may keep only the end of the output.
  for name in "${selected[@]}"; do
    ! grep -qs ^FAILED "$logs/$name.result" || tail --verbose --lines 90 "$logs/$name.log"
  done
  printf '\n%-16s %-8s %8s %8s\n' lane result 'wall s' 'CPU s'
  for name in "${all[@]}"; do
    wants "$name" || continue
    result='NOT RUN' wall=0 user=0 system=0
    [ ! -e "$logs/$name.result" ] || read -r result wall user system <"$logs/$name.result"
    [ "$result" = passed ] || failed=$((failed + 1))
    printf '%-16s %-8s %8d %8d\n' "$name" "$result" "$wall" $((user + system))
  done
  printf '%-16s %-8s %8d\n' total "$failed failed" "$SECONDS"
  [ "$failed" = 0 ]
}

# Gives the rest of this lane only the CPU time that other lanes leave.
when_idle() { chrt --idle --pid 0 "$BASHPID"; }

# The same for the lane's Rust compilers alone. Cargo itself must not starve: its downloads would time out, and it would
# hold the lock of the package cache meanwhile.
compile_when_idle() { export RUSTC_WRAPPER=$PWD/.ci/idle; }

# Ends a command that hangs, so that the later lanes still run.
bounded() { timeout --foreground --verbose 30m "$@"; }

# Runs a command with a loopback interface of its own, so that lanes cannot take each other's ports.
isolated() { bounded unshare --net sh -ec 'ip link set lo up; exec "$@"' - "$@"; }

# Builds the debug binary. A failed build must not leave an older one for the other lanes to test.
build_debug() {
  rm -f "$cache/debug/synod"
  cargo build --locked
}

# Installs those of these Debian packages that are missing.
install_debian() {
  local package missing=()
  for package; do
    [ "$(dpkg-query --show --showformat '${db:Status-Status}' "$package" 2>&1)" = installed ] || missing+=("$package")
  done
  [ "${#missing[@]}" != 0 ] || return 0
  apt-get update -qq || echo "apt-get update failed; trying with the old package lists" >&2
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null
}

# Installs what tests/slow needs. Its tests kill nodes at a sync with strace, and put real proxies between them.
install_for_slow_tests() {
  install_debian strace btrfs-progs iproute2 nginx-light haproxy || return
  command -v cargo-nextest || micromamba create --yes --quiet --prefix "$cache/nextest-$nextest" \
    --override-channels --channel conda-forge "cargo-nextest=$nextest"
}
