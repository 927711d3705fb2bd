# shellcheck shell=bash
# shellcheck disable=SC2154
# The part of .ci/release that chooses lanes by the rules in .ci/changed.txt. The array `all` must have the lanes' names.

rules=.ci/changed.txt

# Reads the rules into the arrays `patterns` and `lanes_of`, which have the same indexes.
read_rules() {
  local pattern names name
  patterns=() lanes_of=()
  while read -r pattern names || [ -n "$pattern" ]; do
    [[ -n $pattern && $pattern != '#'* ]] || continue
    [ -n "$names" ] || { echo "$rules: $pattern needs lanes, or - for none" >&2 && return 1; }
    [ "$names" != - ] || names=
    for name in $names; do
      [[ " ${all[*]} " == *" $name "* ]] || { echo "$rules: $pattern names the unknown lane $name" >&2 && return 1; }
    done
    patterns+=("$pattern") lanes_of+=("$names")
  done <"$rules"
}

# Sets the array `matching` to the indexes of the rules that cover a path. Fails if there is none.
match_rules() {
  local index
  matching=()
  for index in "${!patterns[@]}"; do
    # shellcheck disable=SC2053
    [[ $1 != ${patterns[index]} ]] || matching+=("$index")
  done
  [ "${#matching[@]}" != 0 ]
}

# Prints the paths in which the working tree differs from a commit. A renamed file appears under both names.
changed_paths() {
  { git diff -z --name-only --no-renames "$1" -- && git ls-files -z --others --exclude-standard; } | sort -zu | tr '\0' '\n'
}

# Sets the array `chosen` to the lanes that the changes since a base need, and prints each lane with its reason. Call this
# before `start`, which leaves the checkout for a copy.
choose_lanes() {
  local base=$1 fork paths path index name others uncovered=0
  local -A first=() last=() count=()
  read_rules || return
  if [ -z "$base" ]; then
    base=origin/main
    git rev-parse --quiet --verify "$base" >/dev/null || base=main
  fi
  # The commits that the base has gained since this branch left it are no changes of this branch.
  fork=$(git merge-base "$base" HEAD) || { echo "cannot compare with $base; name a commit after --changed" >&2 && return 1; }
  paths=$(changed_paths "$fork") || return
  echo "changed paths since ${fork::8} ($base): $(grep -c . <<<"$paths")"

  while IFS= read -r path; do
    [ -n "$path" ] || continue
    if match_rules "$path"; then
      for index in "${matching[@]}"; do
        for name in ${lanes_of[index]}; do
          [ "${last[$name]:-}" = "$path" ] || count[$name]=$((${count[$name]:-0} + 1))
          first[$name]=${first[$name]:-$path} last[$name]=$path
        done
      done
    elif [ -e "$path" ] || [ -L "$path" ]; then
      echo "no rule covers $path; add one to $rules, or remove the file" >&2
      uncovered=1
    else
      # The rule of a deleted directory must be deleted with it, so this cannot be an error.
      echo "warning: no rule covers the deleted file $path; run the lanes that used it by name" >&2
    fi
  done <<<"$paths"

  chosen=()
  for name in "${all[@]}"; do
    [ -n "${first[$name]:-}" ] || continue
    chosen+=("$name")
    others=$((${count[$name]} - 1))
    if [ "$others" = 0 ]; then others=; else others=" and $others more"; fi
    printf '  %-16s for %s%s\n' "$name" "${first[$name]}" "$others"
  done
  [ "$uncovered" = 0 ] || return 1
  echo "lanes: ${chosen[*]:-none; .ci/run is enough}"
}

# Checks the rules against the tracked files and the lanes. The arguments are the lanes that only prepare others, and so
# need no rule.
check_rules() {
  local paths tag path index name problems=() used=()
  read_rules || return
  # Each line begins with a tag, which is `?` for an untracked file. Such a file may have a rule, but needs none yet.
  paths=$(git ls-files -z -t --cached --others --exclude-standard | tr '\0' '\n') || return
  while read -r tag path; do
    [ -e "$path" ] || [ -L "$path" ] || continue
    match_rules "$path" || [ "$tag" = '?' ] || problems+=("no rule covers $path")
    for index in "${matching[@]}"; do used[index]=1; done
  done <<<"$paths"
  # After a file is renamed, its old rule would silently stop choosing lanes.
  for index in "${!patterns[@]}"; do
    [ -n "${used[index]:-}" ] || problems+=("${patterns[index]} matches no file")
  done
  for name in "${all[@]}"; do
    [[ " $* ${lanes_of[*]} " == *" $name "* ]] || problems+=("no rule chooses the lane $name")
  done
  [ "${#problems[@]}" = 0 ] || { printf '%s\n' "${problems[@]/#/$rules: }" >&2 && return 1; }
}
