// holdfast-beacon: broadcasts beacons on the VM networks, and reports to the agent which other nodes it hears there.
// Only this program may send raw packets, and it can do nothing else.
#include <sys/socket.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <string>

#include "../common/unix_listener.h"
#include "session.h"

namespace holdfast::beacon {
namespace {

const char kUsage[] =
    "usage: holdfast-beacon                serve the agent that systemd connects to standard input\n"
    "       holdfast-beacon --socket PATH  serve one agent at a time on this socket, for labs and tests\n";

bool Serve(Descriptor agent) {
  if (Session(std::move(agent)).Run()) return true;
  std::fprintf(stderr, "holdfast-beacon: raw packets cannot be sent (%s): run this as root\n", std::strerror(errno));
  return false;
}

}  // namespace
}  // namespace holdfast::beacon

int main(int argc, char** argv) {
  using namespace holdfast;
  if (argc == 1) return beacon::Serve(Descriptor(STDIN_FILENO)) ? 0 : 1;
  if (argc != 3 || std::string(argv[1]) != "--socket") {
    std::fputs(beacon::kUsage, stderr);
    return 2;
  }
  const Descriptor listener = ListenAt(argv[2]);
  if (!listener.IsOpen()) {
    std::fprintf(stderr, "holdfast-beacon: there is no socket to listen on: %s\n", argv[2]);
    return 1;
  }
  for (;;) {
    Descriptor agent(accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC));
    if (!agent.IsOpen() || !beacon::Serve(std::move(agent))) return 1;
  }
}
