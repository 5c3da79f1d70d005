#!/usr/bin/perl
# `fuse-relay.pl NODE` relays between the FUSE device on standard input and the server. It dies with its node, which
# aborts the mount and frees every process that waits in it. Otherwise a hung /etc/pve would prevent a power loss.
use strict;
use warnings;
use Fcntl;
use Socket;

open(my $fuse, '+<&=', 0) or die "fuse-relay: $!\n";
# The request of a killed process can vanish between select and read.
fcntl($fuse, F_SETFL, O_NONBLOCK);
socket(my $server, AF_UNIX, SOCK_STREAM, 0) or die "fuse-relay: $!\n";
connect($server, pack_sockaddr_un('/run/proxmox-double/socket')) or die "fuse-relay: $!\n";
syswrite($server, "pmxcfs\t$ARGV[0]\n");

my ($watched, $replies, $request) = ('', '', '');
vec($watched, fileno($_), 1) = 1 for $fuse, $server;
while (1) {
    select(my $ready = $watched, undef, undef, undef) > 0 or next;
    syswrite($server, $request) if vec($ready, fileno($fuse), 1) && sysread($fuse, $request, 1 << 18);
    next if !vec($ready, fileno($server), 1);
    sysread($server, $replies, 1 << 18, length($replies)) or exit;
    # The kernel takes exactly one reply for each write. A reply begins with its length.
    while (length($replies) >= 4 && length($replies) >= unpack('V', $replies)) {
        syswrite($fuse, substr($replies, 0, unpack('V', $replies), ''));
    }
}
