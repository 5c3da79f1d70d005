# The settings of scripts/lab, and the configuration files that `up` writes for each node. Sourced by scripts/lab.
settings='N NODE TOKEN COEF PING EXTRA_TOTEM EXTRA_QUORUM BOUND KAPPA WATCHDOG NOAGENT AGENT AGENT_ENV NODE_FLAGS AGENT_NICE DISK_NICE SCHED_RR RESTART_MS BOOT_DELAY_MS DISK_KB PULSE_DISK BMC QDEVICE EXTRA_DEVICE WITNESS PROXMOX LOG_LEVEL PRELOAD PAUSABLE'

default_settings() {
  NODE=$(readlink -f "$callers_node") || die 'Node is missing: run scripts/setup'
  : "${TOKEN:=1000}" "${COEF:=0}" "${PING:=100}" "${EXTRA_TOTEM:=}" "${EXTRA_QUORUM:=}" "${BOUND:=18000}" "${KAPPA:=}" "${WATCHDOG:=}"
  : "${NOAGENT:=}" "${AGENT:=$root/dist/bundle/bin/holdfastd.js}" "${AGENT_ENV:=}" "${RESTART_MS:=300}" "${BOOT_DELAY_MS:=3000}" "${DISK_KB:=16384}" "${PULSE_DISK:=}" "${BMC:=}" "${LOG_LEVEL:=info}"
  : "${QDEVICE:=}" "${EXTRA_DEVICE:=}" "${WITNESS:=}" "${PROXMOX:=}"
  : "${NODE_FLAGS:=}" "${AGENT_NICE:=-10}" "${DISK_NICE:=0}" "${SCHED_RR:=}" "${PRELOAD:=}" "${PAUSABLE:=}"
  local name
  for name in TOKEN COEF PING BOUND RESTART_MS BOOT_DELAY_MS DISK_KB; do
    [[ ${!name} =~ ^[0-9]{1,9}$ ]] || die "$name is '${!name}', not a whole number of at most 9 digits"
  done
  for name in AGENT_NICE DISK_NICE; do
    [[ ${!name} =~ ^-?1?[0-9]$ ]] || die "$name is '${!name}', not a nice value from -19 to 19"
  done
  ((BOOT_DELAY_MS >= 100)) || die "BOOT_DELAY_MS is $BOOT_DELAY_MS, less than 100"
  [[ $KAPPA =~ ^[12]?$ ]] || die "KAPPA is '$KAPPA', not 1 or 2"
}

save_settings() {
  local name
  for name in $settings; do printf '%s=%q\n' "$name" "${!name}"; done >"$LAB/lab.conf"
}

# Settings from the environment take precedence over the saved ones.
load_settings() {
  local name
  local -A given=()
  [ -e "$LAB/lab.conf" ] || die "there is no lab at $LAB: run scripts/lab up N"
  for name in $settings; do [ -v "$name" ] && given[$name]=${!name}; done
  . "$LAB/lab.conf"
  for name in "${!given[@]}"; do [ "$name" = N ] || printf -v "$name" %s "${given[$name]}"; done
}

write_device_section() {
  cat <<CONF
device {
    model: net
    votes: 1
    $EXTRA_DEVICE
    net {
      host: $subnet.250
      algorithm: ffsplit
      tls: off
    }
  }
CONF
}

write_corosync_conf() { # NODE
  local dir=$LAB/n$1 i
  cat <<CONF
totem {
  version: 2
  cluster_name: lab
  transport: knet
  crypto_model: openssl
  crypto_cipher: aes256
  crypto_hash: sha256
  keyfile: $LAB/authkey
  token: $TOKEN
  token_coefficient: $COEF
  $EXTRA_TOTEM
  interface {
    linknumber: 0
    $( ((PING == 0)) || echo "knet_ping_interval: $PING
    knet_ping_timeout: $((PING * 5))
    knet_pong_count: 2")
  }
}
logging {
  to_stderr: no
  to_syslog: no
  to_logfile: yes
  logfile: $dir/corosync.log
  timestamp: hires
}
quorum {
  provider: corosync_votequorum
  $EXTRA_QUORUM
  $([ -z "$QDEVICE" ] || write_device_section)
}
system {
  state_dir: $dir/corosync
  sched_rr: $([ "$SCHED_RR" ] && echo yes || echo no)
  move_to_root_cgroup: no
}
resources {
  watchdog_device: off
}
nodelist {
CONF
  for ((i = 1; i <= N; i++)); do
    printf '  node {\n    nodeid: %d\n    name: node%d\n    ring0_addr: %s.%d\n' "$i" "$i" "$subnet" "$i"
    ! is_witness "$LAB/n$i" || echo '    holdfast_role: witness'
    echo '  }'
  done
  echo '}'
}

write_holdfast_conf() { # NODE
  cat <<CONF
$( ((BOUND == 0)) || echo "fenceBoundMs = $BOUND")
stateDir = "$LAB/n$1/disk/holdfast"
socket = "/run/holdfast/holdfast.sock"
logLevel = "$LOG_LEVEL"
$([ -z "$PULSE_DISK" ] || is_witness "$LAB/n$1" || printf 'pulseDisk = "%s"\npulseDiskSocket = "/run/holdfast/pulses.sock"' "$LAB/shared")

[corosync]
stop = ["$here/corosync-service", "$LAB/n$1", "stop"]
start = ["$here/corosync-service", "$LAB/n$1", "start"]
CONF
  ! is_witness "$LAB/n$1" || return 0
  cat <<CONF

[watchdog]
emulator = "$LAB/n$1/watchdog.sock"
CONF
  [ -z "$KAPPA" ] || echo "kappa = $KAPPA"
}

write_config() {
  local i
  (umask 077 && head -c 256 /dev/urandom >"$LAB/authkey")
  mkdir -p "$LAB/shared" "$LAB/n$N"
  [ -z "$WITNESS" ] || : >"$LAB/n$N/witness"
  echo '127.0.0.1 localhost' >"$LAB/hosts"
  for ((i = 1; i <= N; i++)); do
    echo "$subnet.$i node$i" >>"$LAB/hosts"
    mkdir -p "$LAB/n$i"/{corosync,disk,run,stage,volatile}
    echo 0 >"$LAB/n$i/boots"
    write_corosync_conf "$i" >"$LAB/n$i/corosync.conf"
    write_holdfast_conf "$i" >"$LAB/n$i/holdfast.conf"
  done
}
