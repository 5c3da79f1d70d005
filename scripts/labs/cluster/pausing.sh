# Pauses a whole node with its watchdog and its clocks, as a hypervisor pauses a VM. Sourced by scripts/lab.
# LAB/nI/paused-ms has the time that its clocks have missed (paused-clock.cc). They never catch up, even after a boot.
# shellcheck shell=bash
# shellcheck disable=SC2154 # scripts/lab sets here and emulator

prepare_pausing() {
  local i
  g++ -std=c++17 -O2 -shared -fPIC -fno-exceptions -o "$LAB/paused-clock.so" "$here/paused-clock.cc" -ldl ||
    die 'PAUSABLE=1 needs g++: run scripts/setup'
  for ((i = 1; i <= N; i++)); do truncate -s 8 "$LAB/n$i/paused-ms"; done
}

uptime_ms() {
  local up
  read -r up _ </proc/uptime
  echo $((10#${up/./} * 10))
}

is_paused() { [ -e "$LAB/n$1/volatile/paused" ] && noted "$LAB/n$1/machine.proc" >/dev/null; }

# What another verb has stopped is not noted, and so stays stopped after the resume.
pause_node() { # NODE
  local machine chassis pid found=1 pids=()
  [ -n "$PAUSABLE" ] || die 'the clocks of this lab cannot be stopped: start it with PAUSABLE=1'
  lock_node "$1"
  machine=$(machine "$1")
  chassis=$(noted "$LAB/n$1/chassis.proc")
  ! is_paused "$1" || die "node $1 is already paused: scripts/lab node-resume $1"
  # The watchdog stops first. A process may fork before its signal arrives.
  while ((found)); do
    found=0
    for pid in $(pgrep -P "$chassis" -f "^$emulator " || :) $(pgrep --ns "$machine" --nslist pid); do
      if [[ " ${pids[*]} " == *" $pid "* ]] || stopped "$pid"; then continue; fi
      kill -STOP "$pid" 2>/dev/null || continue
      pids+=("$pid")
      found=1
    done
  done
  echo "$(uptime_ms) ${pids[*]}" >"$LAB/n$1/volatile/paused"
}

resume_node() { # NODE
  local since pids total shift bytes=
  lock_node "$1"
  is_paused "$1" || die "node $1 is not paused: scripts/lab node-pause $1"
  read -r since pids <"$LAB/n$1/volatile/paused"
  # /proc/uptime is rounded to 10 ms, and a clock must not go back.
  total=$(($(od -An -td8 "$LAB/n$1/paused-ms") + $(uptime_ms) - since - 10))
  for ((shift = 0; shift < 64; shift += 8)); do printf -v bytes '%s\\x%02x' "$bytes" $((total >> shift & 255)); done
  printf %b "$bytes" 1<>"$LAB/n$1/paused-ms"
  rm "$LAB/n$1/volatile/paused"
  # shellcheck disable=SC2086 # a list
  kill -CONT $pids 2>/dev/null || :
}
