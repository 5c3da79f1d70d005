#!/usr/bin/perl
# `process.pl vm|ct|task ID` is the process of a guest or a task on its node. It holds what the kernel must see: sockets,
# the pid file and the lock. The server decides everything else, over descriptor 3; see node-process.ts.
# It is Perl because that is small, and because Node 20 pads the names of abstract sockets.
use strict;
use warnings;
use Fcntl ':flock';
use Socket;

my ($kind, $id) = @ARGV;
open(my $server, '+<&=', 3) or die "process: $!\n";
sub report { syswrite($server, "@_\n") }
$SIG{PIPE} = 'IGNORE';
$SIG{TERM} = sub { report('term') };

my ($listener, $client, $lock, @files);
if ($kind ne 'task') {
    @files = ("/var/run/qemu-server/$id.qmp", "/run/qemu-server/$id.pid") if $kind eq 'vm';
    unlink(@files);
    socket($listener, AF_UNIX, SOCK_STREAM, 0) or die "process: $!\n";
    bind($listener, pack('S', AF_UNIX) . ($files[0] // "\0/var/lib/lxc/$id/command")) or die "process: $!\n";
    listen($listener, 1);
    open($lock, '>>', "$ENV{LAB}/shared/guest-$id.lock") or die "process: $!\n";
}
if (@files) {
    open(my $file, '>', $files[1]) or die "process: $!\n";
    print $file "$$\n";
}
open(my $stat, '<', '/proc/self/stat') or die "process: $!\n";
report('ready', $$, (split(' ', <$stat>))[21]);

# Clients are numbered, so that a late reply does not reach the next one.
my ($input, $clients) = ('', 0);
my %verbs = (
    lock => sub { report(flock($lock, LOCK_EX | LOCK_NB) ? 'locked' : 'refused') },
    unlock => sub { flock($lock, LOCK_UN); report('unlocked') },
    send => sub { my ($to, $text) = split(' ', $_[0], 2); syswrite($client, "$text\r\n") if $client && $to == $clients },
    exit => sub { unlink(@files); exit },
    crash => sub { kill 'KILL', $$ },
);
while (1) {
    my ($ready, $peer) = ('', $client // $listener);
    vec($ready, fileno($_), 1) = 1 for $server, $peer // ();
    select($ready, undef, undef, undef) > 0 or next;
    if (vec($ready, fileno($server), 1)) {
        sysread($server, $input, 65536, length($input)) or exit;
        $verbs{$1}->("$2") while $input =~ s/^(\w+) ?(.*)\n//;
    } elsif (!$client) {
        if (accept(my $accepted, $listener)) { $client = $accepted; report('client', ++$clients) }
    } elsif (sysread($client, my $data, 65536)) {
        report('data', $data =~ tr/\r\n//dr);
    } else {
        undef $client;
    }
}
