#!/bin/bash
# Runs the Compose project that `kubectl infra deploy` has put into the guest's Secret.
#
#   install             installs Docker and the service infra-compose
#   serve, stop         are that service: they apply each new revision, and stop the containers
#   wait REVISION       prints the output of a revision's update, and exits with its result
#   again               makes the service apply the revision again
#   check [REVISION]    succeeds if the Secret's revision works, and repeats its warnings
#   mark BACKUP         records the backup that precedes an update, and prints the last revision that worked
#   previous            prints the backup and then the archive for a rollback
#   compose ARGUMENT…   runs docker compose in the project
#
# Each revision has a directory with the contents of its archive, which bundle.go describes, and with its
# pins. Three links name revisions: "active" was started last, and "good" and "previous" have worked.
set -euo pipefail
shopt -s inherit_errexit nullglob
export LC_ALL=C

readonly program=/usr/local/sbin/infra-compose root=/srv/compose
readonly state=$root/.state run=/run/infra-compose secrets=${INFRA_SECRETS:-/run/secrets/infra}
readonly archive=$secrets/project.tar.gz
readonly exit_unchanged=10 exit_failed=11 exit_not_delivered=12
# These are in seconds. A service may restart or be unhealthy for a while, as when it waits for its database.
readonly patience=60 stable_after=5 crash_memory=15 delivery_timeout=150 max_retry_delay=3600

die() {
  echo "$1" >&2
  exit "${2:-1}"
}
digest() { sha256sum | cut -c1-64; }
contents() { [[ ! -e $1 ]] || echo "$(<"$1")"; }
revision_of() { [[ ! -e $state/$1 ]] || readlink "$state/$1"; }

# save replaces a file with its input, atomically and durably.
save() {
  cat >"$1.new"
  sync "$1.new"
  mv "$1.new" "$1"
}

link() {
  ln -sfn "$2" "$state/$1"
  sync "$state"
}

compose() { docker compose --file "$1/compose.json" --file "$1/lock.yaml" "${@:2}"; }

use_registry_credentials() {
  export DOCKER_CONFIG=$run/docker
  install -d -m 700 "$run" "$DOCKER_CONFIG"
  ln -sf "$secrets/registry.json" "$DOCKER_CONFIG/config.json"
}

fetch() { docker pull --quiet ${2:+--platform "$2"} -- "$1" </dev/null >/dev/null; }

install_docker() {
  [[ -d /run/systemd/system && -x /usr/bin/apt-get ]] ||
    die "this guest cannot run Docker: choose a host that offers Debian 13 in a container or a virtual machine"
  local device mtu
  device=$(ip route show default | sed -n '1s/.* dev \([^ ]*\).*/\1/p')
  mtu=$(<"/sys/class/net/$device/mtu")
  [[ -e /etc/docker/daemon.json ]] || install -D -m 644 /dev/stdin /etc/docker/daemon.json <<END
{"mtu": $mtu, "default-network-opts": {"bridge": {"com.docker.network.driver.mtu": "$mtu"}},
 "log-driver": "local", "log-opts": {"max-size": "10m", "max-file": "3"}}
END
  # Many projects mount this file, which Debian no longer has.
  [[ -e /etc/timezone ]] || echo Etc/UTC >/etc/timezone
  export DEBIAN_FRONTEND=noninteractive
  dpkg --configure --pending
  apt-get update
  apt-get install --yes --no-install-recommends docker.io docker-cli docker-compose
}

command_install() {
  install_docker
  install -d -m 700 "$root" "$state" "$state/mounts"
  cat >/etc/systemd/system/infra-compose.service <<END
[Unit]
Description=Compose project
Requires=docker.service
After=docker.service
[Service]
ExecStart=$program serve
ExecStopPost=$program stop
Restart=on-failure
RestartSec=5
TimeoutStopSec=110
[Install]
WantedBy=multi-user.target
END
  systemctl enable docker infra-compose
  systemctl restart docker infra-compose
  # Pulling now shortens the downtime of a move. The pins arrive only with the data.
  use_registry_credentials
  local service image platform
  tar -xzOf "$archive" services | while read -r service _ _ image _ platform; do
    echo "Pulling the image of $service"
    fetch "$image" "$platform" || true
  done
}

# This step gives an archive its directory, and prints its revision.
command_unpack() {
  local revision
  revision=$(digest <"$1")
  if [[ ! -d $state/$revision ]]; then
    rm -rf "$state/new"
    install -D -m 600 "$1" "$state/new/project.tar.gz"
    tar -C "$state/new" --numeric-owner --touch -xzf "$1"
    sync --file-system "$state/new"
    mv "$state/new" "$state/$revision"
  fi
  echo "$revision"
}

# The service polls, because a path unit misses a change that arrives during an update. A new revision ends
# the current attempt, so an update that hangs cannot block its rollback.
command_serve() {
  local revision child='' delay retry_at
  install -d -m 700 "$run"
  set -m # Each attempt gets its own process group.
  while true; do
    if [[ -e $archive && ! $archive -ef /proc/$$/fd/3 ]]; then
      exec 3<"$archive" # The agent replaces the file, and never rewrites it.
      delay=5
      rm -f "$run/attempt"
    fi
    if [[ -e $archive && ! -e $run/attempt ]]; then
      [[ -z $child || -e $run/result ]] || kill -- "-$child" || true
      wait
      rm -f "$run/result" "$run/log"
      : >"$run/log"
      if revision=$(exec 2>>"$run/log"; "$program" unpack "/proc/$$/fd/3"); then
        install "$state/$revision/guest.sh" "$program.new" && mv "$program.new" "$program"
      else
        revision=$(digest <"/proc/$$/fd/3")
      fi
      "$program" apply "$revision" >>"$run/log" 2>&1 </dev/null &
      child=$! retry_at=''
      echo "$revision $child" | save "$run/attempt"
    elif [[ -e $run/result && $(<"$run/result") != 0 ]] && ((SECONDS >= ${retry_at:=$((SECONDS + delay))})); then
      delay=$((2 * delay < max_retry_delay ? 2 * delay : max_retry_delay))
      rm -f "$run/attempt"
    fi
    sleep 0.5
  done
}

command_stop() {
  rm -f "$run/attempt" "$run/result" "$run/started" "$run/up"
  [[ ! -e $state/active ]] || compose "$state/active" stop
}

# Each step is a process, because bash ignores errors inside a function whose result is tested.
command_apply() {
  local result=0
  if ! "$program" pull "$1"; then
    result=$exit_unchanged
    if [[ ! -e $run/started && -e $state/good && $(revision_of good) != "$1" ]]; then
      echo "Starting the last project that worked"
      if "$program" pull "$(revision_of good)"; then "$program" start "$(revision_of good)" || true; fi
    fi
  elif ! "$program" start "$1" || ! "$program" settle "$1"; then
    result=$exit_failed
    "$program" explain "$1" || true
  fi
  echo "$result" | save "$run/result"
}

pin_in() { [[ ! -e $1/pins ]] || awk -v image="$2" '$1 == image { print $2; exit }' "$1/pins"; }

# earlier_pin prints the pin that a new revision inherits for an image.
earlier_pin() {
  local other pin=''
  [[ -s $1/pull ]] && ! cmp -s "$1/pull" "$state/active/pull" && return
  for other in active good previous; do
    pin=${pin:-$(pin_in "$state/$other" "$2")}
  done
  echo "$pin"
}

# This step pins and fetches the images. It changes nothing that runs.
command_pull() {
  local dir=$state/$1 service image repository platform pin path
  while IFS= read -r path; do mkdir -p -- "$path"; done <"$dir/directories"
  docker compose --file "$dir/compose.json" config --quiet
  use_registry_credentials
  rm -rf "$run/next"
  mkdir "$run/next"
  : >"$run/next/pins"
  while read -r service _ _ image repository platform; do
    pin=$(pin_in "$dir" "$image")
    pin=${pin:-$(pin_in "$run/next" "$image")}
    pin=${pin:-$(earlier_pin "$dir" "$image")}
    if [[ -z $pin ]] || ! docker image inspect -- "$pin" &>/dev/null; then
      echo "Pulling the image of $service"
      fetch "${pin:-$image}" "$platform" || die "The image of the service $service cannot be pulled."
    fi
    [[ -n $pin || $image != *@* ]] || pin=$image
    pin=${pin:-$(docker image inspect --format '{{range .RepoDigests}}{{println .}}{{end}}' -- "$image" |
      awk -F @ -v name="$repository" '$1 == name && !found++')}
    [[ -n $pin ]] || die "The image of the service $service has no digest."
    echo "$image $pin" >>"$run/next/pins"
  done <"$dir/services"
  save "$dir/pins" <"$run/next/pins"
}

# entries lists a mount below a directory, without the mounts that it contains. It takes tests for find.
entries() {
  local dir=$1 base=$2 path=$3 other prune=()
  while read -r _ _ other; do
    # shellcheck disable=SC2001 # a parameter expansion cannot refer to its match in every version
    [[ $other != "$path"/* ]] || prune+=(-path "$(sed 's/[][*?\\]/\\&/g' <<<"$other")" -prune -o)
  done <"$dir/mounts"
  (cd "$base" && find "$path" "${prune[@]}" "${@:4}") | sort -z
}

# fingerprint ignores modes and owners, which containers often change. No upload is as large as its limit.
fingerprint() (
  set +o pipefail
  cd "$2"
  { entries "$@" ! -type d -printf '%p %y %s %l\0' && entries "$@" -type f -print0 | xargs -0r cat; } 2>/dev/null | head -c 64M | digest
)

# update_mount copies an upload into place, unless the guest has changed what was there. Its record has the
# digest, the fingerprint and the time of the last upload. The fingerprint is "-" while a copy is incomplete.
update_mount() {
  local dir=$1 record=$state/mounts/$2 upload=$3 path=$4 uploaded='' expected now wanted
  expected=$(digest </dev/null)
  [[ ! -e $record ]] || read -r uploaded expected _ <"$record"
  if [[ $upload == - ]]; then
    [[ -e $root/$path ]] || mkdir -p "$root/$path"
    return
  fi
  [[ $upload != "$uploaded" || $expected == - || ! -e $root/$path ]] || return 0
  wanted=$(fingerprint "$dir" "$dir/files" "$path")
  if [[ -e $root/$path ]]; then
    now=$(fingerprint "$dir" "$root" "$path")
    if [[ $expected != - && $now != "$expected" && $now != "$wanted" ]]; then
      echo "Warning: $root/$path has changed in the guest, so it is kept as data, and your copy is not used." \
        "To use your copy, remove that path in the guest, and deploy again. To prevent such changes, mount it with :ro." | tee -a "$run/kept"
      return
    fi
  fi
  echo "$upload -" | save "$record"
  [[ ! -e $root/$path ]] || entries "$dir" "$root" "$path" ! -type d -print0 | (cd "$root" && xargs -0r rm -f)
  entries "$dir" "$dir/files" "$path" -print0 | tar -C "$dir/files" --null --no-recursion -cf - -T - | tar -C "$root" --numeric-owner --touch -xf -
  sync --file-system "$root"
  echo "$upload $wanted $EPOCHREALTIME" | save "$record"
}

# write_lock prints a Compose file that pins each image, and names the volumes that images declare. Its
# label makes Compose recreate a container whose mounted files were replaced.
write_lock() {
  local dir=$1 service image pin key label targets target name volumes=''
  echo '{services: {'
  while read -r service _ _ image _; do
    pin=$(pin_in "$dir" "$image")
    label=$(while read -r key; do contents "$state/mounts/$key"; done <"$dir/uploads-$service" | digest)
    echo " '$service': {image: '$pin', labels: {computer.socialweb.mounts: '$label'}, volumes: ["
    targets=$(docker image inspect --format '{{range $path, $_ := .Config.Volumes}}{{println $path}}{{end}}' -- "$pin")
    while IFS= read -r target; do
      target=$(realpath --no-symlinks --canonicalize-missing -- "/$target")
      if [[ $target == / || ! -e $dir/targets-$service ]] || grep -qxF -- "$target" "$dir/targets-$service"; then continue; fi
      name=anonymous_${service}_$(printf %s "$target" | digest | cut -c1-12) # This must match anonymousVolume.
      target=${target//\$/\$\$}
      echo "  {type: volume, source: '$name', target: '${target//\'/\'\'}'},"
      volumes+="'$name': {name: '$name'}, "
    done <<<"$targets"
    echo ' ]},'
  done <"$dir/services"
  echo "}, volumes: {$volumes}}"
}

command_start() {
  local dir=$state/$1 key upload path lock
  rm -f "$run/up" "$run/kept"
  : >"$run/started"
  while read -r key upload path; do update_mount "$dir" "$key" "$upload" "$path"; done <"$dir/mounts"
  lock=$(write_lock "$dir")
  save "$dir/lock.yaml" <<<"$lock"
  [[ $(revision_of active) == "$1" ]] || rm -f "$dir/backup"
  link active "$1"
  # In a clone, Compose would advise against the volumes that it has received.
  compose "$dir" up --detach --pull never --remove-orphans 2>&1 | sed --unbuffered '/but was created for project/d'
  echo "$1" >"$run/up"
}

# judge prints "starting", "failing" or "failed" and a reason, unless a container works.
judge() {
  local kind=$1 status=$2 code=$3 health=$4 restarts=$5 started=$6
  case $status/$health in
    exited/*)
      if ((code != 0)); then
        echo "failed has exited with code $code"
      elif [[ $kind != one-shot ]]; then
        echo 'failed has stopped; if it is a one-shot, give it restart: "no" and no ports'
      fi ;;
    restarting/*) echo "failing keeps restarting, last with exit code $code" ;;
    running/unhealthy) echo "failing is unhealthy" ;;
    running/starting) echo "starting is not healthy yet" ;;
    running/healthy | running/none)
      if ((restarts > 0 && EPOCHSECONDS - $(date --date "$started" +%s) < crash_memory)); then
        ((restarts < 5)) && echo "starting has just restarted" || echo "failing keeps restarting"
      fi ;;
    *) echo "failing is in the state $status" ;;
  esac
}

# problems prints a service, a class and a reason for each container that does not work.
problems() {
  local dir=$state/$1 ids containers='' service kind replicas owner fields found problem
  ids=$(docker ps --all --quiet --filter "label=com.docker.compose.project=$(<"$dir/name")" --filter label=com.docker.compose.oneoff=False)
  # shellcheck disable=SC2086 # the IDs are words
  [[ -z $ids ]] || containers=$(docker container inspect --format '{{index .Config.Labels "com.docker.compose.service"}} {{.State.Status}} '\
'{{.State.ExitCode}} {{with .State.Health}}{{.Status}}{{else}}none{{end}} {{.RestartCount}} {{.State.StartedAt}}' $ids)
  while read -r service kind replicas _; do
    found=0
    while read -r owner fields; do
      [[ $owner == "$service" ]] || continue
      found=$((found + 1))
      # shellcheck disable=SC2086 # the fields are words
      problem=$(judge "$kind" $fields)
      [[ -z $problem ]] || echo "$service $problem"
    done <<<"$containers"
    ((found >= replicas)) || echo "$service failed has $found of $replicas containers"
  done <"$dir/services"
}

describe() {
  local service reason
  while read -r service _ reason; do echo "the service $service $reason"; done <<<"$1"
}

# This step waits until all services have worked for a while, and then records that the revision is good.
command_settle() {
  local found line shown='' since=$SECONDS
  while found=$(problems "$1") || exit; [[ -n $found ]] || ((SECONDS - since < stable_after)); do
    [[ -z $found ]] || since=$SECONDS
    if grep -q '^[^ ]* failed ' <<<"$found" || { ((SECONDS > patience)) && grep -q '^[^ ]* failing ' <<<"$found"; }; then
      return 1
    fi
    [[ -z $found ]] || while read -r line; do
      [[ $shown == *"$line;"* ]] || echo "Waiting: $line"
      shown+="$line;"
    done < <(describe "$found")
    sleep 1
  done
  if [[ $(revision_of good) != "$1" ]]; then
    [[ ! -e $state/good ]] || link previous "$(revision_of good)"
    link good "$1"
  fi
  forget_old_revisions
}

forget_old_revisions() {
  local dir pin
  for dir in "$state"/????????????????*; do
    [[ ! $dir -ef $state/good && ! $dir -ef $state/previous ]] || continue
    contents "$dir/pins" | while read -r _ pin; do
      grep -qsF -- " $pin" "$state"/{good,previous}/pins || docker image rm -- "$pin" &>/dev/null || true # A container may use it.
    done
    rm -rf "$state/old"
    mv "$dir" "$state/old" # A revision is either complete or absent.
    rm -rf "$state/old"
  done
}

command_explain() {
  local found service
  [[ $(revision_of active) == "$1" ]] || return 0
  found=$(problems "$1")
  [[ -n $found ]] || return 0
  for service in $(cut -d ' ' -f 1 <<<"$found" | uniq); do
    compose "$state/$1" logs --no-color --tail 20 -- "$service" | sed 's/\x1b\[[0-9;]*[A-Za-z]//g' | tail -c 16K
  done
  describe "$found" | sed 's/^/Failed: /'
}

command_check() {
  local revision found path
  revision=$(digest <"$archive")
  [[ $revision == "${1:-$revision}" ]] || die "the guest has another revision"
  if [[ $(contents "$run/up") != "$revision" ]]; then
    [[ $(contents "$run/result") == [1-9]* ]] || die "the project is being started or updated"
    die "the project's last update has failed:"$'\n'"$(tail -n 25 "$run/log")"
  fi
  while read -r _ _ path; do
    [[ -e $root/$path ]] || die "the mount $root/$path is missing"
  done <"$state/$revision/mounts"
  contents "$run/kept"
  found=$(problems "$revision")
  [[ -z $found ]] || die "$(describe "$found" | paste -sd , | sed 's/,the /, the /g')"
}

command_wait() {
  local revision child result
  until read -r revision child < <(contents "$run/attempt") && [[ $revision == "$1" ]]; do
    ((SECONDS < delivery_timeout)) || exit "$exit_not_delivered"
    sleep 0.2
  done
  tail --lines=+1 --follow --sleep-interval=0.2 --pid="$child" "$run/log"
  result=$(contents "$run/result")
  [[ -n $result && $(contents "$run/attempt") == "$1 $child" ]] || die "Another update, a move or a shutdown has interrupted this one."
  exit "$result"
}

command_again() { [[ ! -e $run/result ]] || rm -f "$run/attempt"; }

# After a failed update, the backup to return to is still the one from before that update.
command_mark() {
  [[ ! $state/active -ef $state/good ]] || save "$state/good/backup" <<<"$1"
  revision_of good
}

command_previous() {
  local target=$state/good
  [[ $(revision_of good) != "$(digest <"$archive")" ]] || target=$state/previous
  [[ -e $target ]] || die "The guest has no earlier project that has worked."
  [[ $target -ef $state/active ]] || printf %s "$(contents "$target/backup")"
  echo
  cat "$target/project.tar.gz"
}

command_compose() {
  [[ -e $state/active ]] || die "The project has not started yet: kubectl infra deploy shows why."
  use_registry_credentials
  compose "$state/active" "$@"
}

"command_$1" "${@:2}"
