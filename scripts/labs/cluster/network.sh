# The network between the nodes. Its bridge is in the network namespace of the hub; node I is connected to port vI, and
# the client to port vc. Cuts belong to a port, so they last even when the node behind it is reset. Sourced by
# scripts/lab, chassis and node.
subnet=10.77.0
usual_mtu=1500

# Runs a command in the hub's network namespace.
hub() {
  local pid
  pid=$(noted "$LAB/hub.proc") || die "the lab at $LAB is not up: run scripts/lab up N"
  nsenter -t "$pid" -n -- "$@"
}

make_bridge() {
  local i chain side rules= jumps
  hub ip link add br0 type bridge stp_state 0 forward_delay 0
  hub ip link set br0 up
  hub nft -f - <<'RULES'
table bridge lab {
  set pairs { type ifname . ifname; }
  set unlinked { type ifname . ifname; }
  set from { type ifname; }
  set to { type ifname; }
  chain forward {
    type filter hook forward priority 0; policy accept;
    iifname . oifname @pairs drop
    iifname . oifname @unlinked drop
    iifname @from drop
    oifname @to drop
  }
}
RULES
  # A packet visits only the chains of its two ports, which matters with 32 nodes.
  for chain in loss size; do
    for side in iifname oifname; do
      jumps=
      for ((i = 1; i <= N; i++)); do
        rules+="add chain bridge lab $chain$side$i; "
        jumps+="\"v$i\" : jump $chain$side$i, "
      done
      rules+="add rule bridge lab forward $side vmap { ${jumps%, } }; "
    done
  done
  hub nft "$rules"
  for ((i = 1; i <= N; i++)); do limit_port "$i" $usual_mtu; done
}

# plug PORT HOST: gives the network namespace of the calling process an eth0 on the bridge. The MAC address is the same
# after each boot, as with a real card. The port itself takes packets of any size, and `limit_port` drops the large ones:
# a card does not notice what the switch drops, but it would see an error if the port refused a packet.
plug() {
  unplug "$1"
  hub ip link add "v$1" mtu 65535 type veth peer name eth0 mtu $usual_mtu address "$(printf '02:00:0a:4d:00:%02x' "$2")" netns $$
  hub ip link set "v$1" master br0 up
  ip -batch - <<BATCH
link set lo up
addr add $subnet.$2/24 dev eth0
link set eth0 up
BATCH
}

# The kernel removes the network namespace of a dead node some time later. Its link must end at once.
unplug() { hub ip link del "v$1" 2>/dev/null || :; }

# cut_port NODE both|in|out
cut_port() {
  local rules=
  [ "$2" = in ] || rules+="add element bridge lab from { \"v$1\" }; "
  [ "$2" = out ] || rules+="add element bridge lab to { \"v$1\" }; "
  hub nft "$rules"
}

# Adding the port first avoids an error if there is no cut. nft applies all of it at once.
uncut_port() {
  local set rules=
  for set in from to; do
    rules+="add element bridge lab $set { \"v$1\" }; delete element bridge lab $set { \"v$1\" }; "
  done
  hub nft "$rules"
}

# partition_ports GROUP...: drops everything between the groups. This replaces an earlier partition.
partition_ports() {
  local a b i j pairs=
  for a in "$@"; do
    for b in "$@"; do
      [ "$a" = "$b" ] && continue
      for i in $a; do for j in $b; do pairs+="\"v$i\" . \"v$j\", "; done; done
    done
  done
  hub nft "flush set bridge lab pairs; add element bridge lab pairs { ${pairs%, } }"
}

# link_ports add|delete PAIR...: "1 3" is the link between these nodes, "1>3" only what node 1 sends to node 3.
link_ports() {
  local verb=$1 pair a b rules=
  shift
  for pair in "$@"; do
    read -r a b <<<"${pair/>/ }"
    # Adding it first avoids an error if there is nothing to delete. nft applies all of it at once.
    rules+="add element bridge lab unlinked { \"v$a\" . \"v$b\" }; "
    [[ $pair = *'>'* ]] || rules+="add element bridge lab unlinked { \"v$b\" . \"v$a\" }; "
  done
  [ "$verb" = add ] || rules+=${rules//add element/delete element}
  hub nft "$rules"
}

# lose_at NODE PERCENT: drops this share of the packets that the node sends, and of those that it receives. This
# replaces an earlier share.
lose_at() {
  local side rules=
  for side in iifname oifname; do
    rules+="flush chain bridge lab loss$side$1; "
    (($2 == 0)) || rules+="add rule bridge lab loss$side$1 numgen random mod 100 < $2 drop; "
  done
  hub nft "$rules"
}

# limit_port NODE BYTES: the switch drops larger packets that the node sends, and those that it would receive. This
# replaces an earlier limit. Packets of TCP pass, because the kernel cuts them only when they reach a real card.
limit_port() {
  local side rules=
  for side in iifname oifname; do
    rules+="flush chain bridge lab size$side$1; add rule bridge lab size$side$1 meta l4proto != tcp meta length > $2 drop; "
  done
  hub nft "$rules"
}

heal_all() {
  local i rules=
  for i in pairs unlinked from to; do rules+="flush set bridge lab $i; "; done
  for ((i = 1; i <= N; i++)); do rules+="flush chain bridge lab lossiifname$i; flush chain bridge lab lossoifname$i; "; done
  hub nft "$rules"
  for ((i = 1; i <= N; i++)); do limit_port "$i" $usual_mtu; done
}

# cuts_of NODE: prints "in", "out", "in out" or nothing.
cuts_of() {
  local text=
  [[ $(hub nft list set bridge lab to) != *"\"v$1\""* ]] || text+=' in'
  [[ $(hub nft list set bridge lab from) != *"\"v$1\""* ]] || text+=' out'
  echo "${text# }"
}
