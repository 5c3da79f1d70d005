# Finds, notes and ends the processes of a lab. A note is a file with "PID START". START is the start time in
# /proc/PID/stat, so that another process that gets the same pid later does not match. Sourced by the other scripts.

# The limit of a wait for something that takes an idle host a moment.
patience_s=60

# start_of PID: prints the start time. Fails if the process does not exist or is a zombie.
start_of() {
  local stat
  { stat=$(<"/proc/$1/stat"); } 2>/dev/null || return 1
  read -ra stat <<<"${stat##*) }"
  case ${stat[0]} in Z | X) return 1 ;; esac
  echo "${stat[19]}"
}

# note FILE PID
note() {
  local start
  start=$(start_of "$2") || return 1
  echo "$2 $start" >"$1.new" && mv "$1.new" "$1"
}

# note_self FILE: notes the calling shell with the pid that it has in the mounted /proc.
note_self() {
  local stat
  read -ra stat </proc/self/stat
  echo "${stat[0]} ${stat[21]}" >"$1.new" && mv "$1.new" "$1"
}

# noted FILE: prints the pid. Fails if that process has ended.
noted() {
  local pid start
  { read -r pid start <"$1"; } 2>/dev/null || return 1
  [ "$(start_of "$pid")" = "$start" ] && echo "$pid"
}

# installed DIR PATH: prints where `scripts/lab install` has put this file of a build on the node with the directory
# DIR. Fails if it has not.
installed() { readlink -e "$1/installed/$2"; }

# is_witness DIR: succeeds if the node with the directory DIR is a witness.
is_witness() { [ -e "$1/witness" ]; }

# end_noted FILE: ends the noted process, if it runs, with SIGTERM, and after 10 s with SIGKILL.
end_noted() {
  local pid start
  pid=$(noted "$1") && start=$(start_of "$pid") && kill -TERM "$pid" 2>/dev/null || return 0
  until_gone "$pid" "$start" || kill -KILL "$pid"
}

# exec_with_nice NICE COMMAND...: becomes the command, in a session of its own. Between sessions, the kernel goes by the
# priority of the autogroup (sched(7)), not by that of the process.
exec_with_nice() {
  # shellcheck disable=SC2016
  exec setsid sh -c 'echo "$0" 2>/dev/null >/proc/self/autogroup; exec nice -n "$0" "$@"' "$@"
}

# stamp: copies its input, with the seconds since this host's boot before each line.
stamp() {
  local line up
  while IFS= read -r line; do
    read -r up _ </proc/uptime
    echo "$up $line"
  done
}

# until_gone PID START: waits at most 10 s for the end of the process. The PID 1 of a pid namespace ends after all
# others in it.
until_gone() {
  local i
  for ((i = 0; i < 1000; i++)); do
    [ "$(start_of "$1")" = "$2" ] || return 0
    sleep 0.01
  done
  return 1
}

# until_true SECONDS COMMAND...: tries the command every 20 ms until it succeeds.
until_true() {
  local i limit=$(($1 * 50))
  shift
  for ((i = 0; i < limit; i++)); do
    "$@" && return 0
    sleep 0.02
  done
  return 1
}

# outer_pid MACHINE FILE: prints the pid that a process of a node has outside. The process has noted itself in FILE
# with the pid that it has inside. MACHINE is the outer pid of the node's PID 1.
outer_pid() {
  local inner start pid
  { read -r inner start <"$2"; } 2>/dev/null || return 1
  for pid in $(pgrep --ns "$1" --nslist pid); do
    [ "$(start_of "$pid")" = "$start" ] || continue
    [ "$(awk '/^NSpid:/ { print $NF }' "/proc/$pid/status" 2>/dev/null)" = "$inner" ] && echo "$pid" && return 0
  done
  return 1
}

# members: prints the pids of all processes of this lab that are outside of its pid namespaces. They have
# HOLDFAST_LAB_OF in their environment, so they are found even if their notes were never written.
members() { grep -lsxzF "HOLDFAST_LAB_OF=$LAB" /proc/[0-9]*/environ | cut -d/ -f3; }

# Kills all processes of the lab and waits until they have ended.
end_members() {
  local round pid start found quiet=0
  local -A ended=()
  for ((round = 0; round < 100 && quiet < 2; round++)); do
    found=$(members) || :
    for pid in $found; do
      start=$(start_of "$pid") || continue
      ended[$pid]=$start
      kill -KILL "$pid" 2>/dev/null || :
    done
    # Scans twice, because a child may have been between fork and exec.
    if [ -z "$found" ]; then quiet=$((quiet + 1)); else quiet=0; fi
    sleep 0.02
  done
  for pid in "${!ended[@]}"; do
    until_gone "$pid" "${ended[$pid]}" || die "process $pid of $LAB does not end after SIGKILL: look at /proc/$pid/stack"
  done
}
