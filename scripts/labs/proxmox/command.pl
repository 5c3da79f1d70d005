#!/usr/bin/perl
# Stands in for the helper, systemctl and the other commands of a node, under their names. It sends its arguments to the
# server and does what that answers; see commands.ts. It is Perl because that starts much faster than Node.
use strict;
use warnings;
use Socket;

my $name = $0 =~ s{.*/}{}r;
my $prefix = $name eq 'proxmox-helper' ? $ARGV[2] : undef;
open(my $hostname, '<', '/proc/sys/kernel/hostname') or die "$name: $!\n";
chomp(my $node = <$hostname>);
socket(my $server, AF_UNIX, SOCK_STREAM, 0) or die "$name: $!\n";
connect($server, pack_sockaddr_un('/run/proxmox-double/socket')) or die "$name: $!\n";
syswrite($server, join("\t", 'command', $node, $name, map { tr/\t\n/  /r } @ARGV) . "\n");

sub put {
    my ($ending, $text) = @_;
    open(my $file, '>', "$prefix.new") or return;
    print $file "$text\n";
    close($file) and rename("$prefix.new", "$prefix.$ending");
}
put('task', $$) if defined $prefix;

$| = 1;
$SIG{PIPE} = 'IGNORE';
my %verbs = (
    out => sub { print "$_[0]\n" },
    print => sub { print $_[0] },
    err => sub { print STDERR "$_[0]\n" },
    exit => sub { unlink "$prefix.task" if defined $prefix; exit $_[0] },
    crash => sub { kill 'KILL', $$ },
    pass => sub { exec { "/run/proxmox-double/real/$name" } $name, @ARGV or exit 127 },
    progress => sub { put('progress', $_[0]) },
    answer => sub { put('answer', $_[0]) },
    task => sub { put('task', $_[0]) },
);
my ($watched, $input, $is_cancelled) = ('', '', 0);
vec($watched, fileno($server), 1) = 1;
while (1) {
    $is_cancelled ||= defined($prefix) && -e "$prefix.cancel" && syswrite($server, "cancel\n");
    select(my $ready = $watched, undef, undef, 0.1) > 0 or next;
    sysread($server, $input, 65536, length($input)) or exit 1;
    $verbs{$1}->("$2") while $input =~ s/^(\w+) ?(.*)\n//;
}
