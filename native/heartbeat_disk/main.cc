// holdfast-disk: reads and writes the heartbeat disk for the agent. Storage can hang for ever, and then the process
// hangs with it, even after SIGKILL. So it has its own unit, and holds nothing that any other process needs.
#include <fcntl.h>

#include <cstdio>
#include <cstdlib>
#include <cstring>

#include "../common/unix_listener.h"
#include "prepare.h"
#include "server.h"

namespace holdfast::pulse_disk {
namespace {

const char kUsage[] =
    "usage: holdfast-disk                         serve the socket that systemd passes\n"
    "       holdfast-disk --socket PATH           serve this socket, for labs and tests\n"
    "       holdfast-disk --prepare DISK CLUSTER  for 'holdfast disk prepare', which checks more\n"
    "       holdfast-disk --inspect DISK CLUSTER  say whether the disk is prepared\n";

// See sd_listen_fds(3).
Descriptor SocketOfSystemd() {
  constexpr int kFirstPassed = 3;
  const char* pid = std::getenv("LISTEN_PID");
  const char* count = std::getenv("LISTEN_FDS");
  if (pid == nullptr || count == nullptr || std::atoi(pid) != getpid() || std::atoi(count) != 1) return Descriptor();
  fcntl(kFirstPassed, F_SETFD, FD_CLOEXEC);
  return Descriptor(kFirstPassed);
}

}  // namespace
}  // namespace holdfast::pulse_disk

int main(int argc, char** argv) {
  using namespace holdfast;
  using namespace holdfast::pulse_disk;
  const std::string option = argc > 1 ? argv[1] : "";
  if (option == "--prepare" && argc == 4) {
    std::printf("%s\n", Prepare(argv[2], argv[3]).c_str());
    return 0;
  }
  if (option == "--inspect" && argc == 4) {
    std::printf("%s\n", Inspect(argv[2], argv[3]).c_str());
    return 0;
  }
  if (argc != 1 && (option != "--socket" || argc != 3)) {
    std::fputs(kUsage, stderr);
    return 2;
  }
  holdfast::Descriptor listener = argc == 1 ? SocketOfSystemd() : holdfast::ListenAt(argv[2]);
  if (!listener.IsOpen()) {
    std::fprintf(stderr, "holdfast-disk: there is no socket to listen on%s%s\n", argc == 1 ? "" : ": ",
                 argc == 1 ? "" : argv[2]);
    return 1;
  }
  // So that `accept` never blocks on an agent that has already disconnected.
  fcntl(listener.get(), F_SETFL, O_NONBLOCK);
  Server(std::move(listener), argc == 1).Run();
  return 0;
}
