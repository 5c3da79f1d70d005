// holdfast-probe: reads storage for the agent, to check whether it still answers. Storage can hang for ever, and then
// the process hangs with it, even after SIGKILL. So each storage has its own process, which holds nothing that any
// other process needs.
//
// src/host/health/probe-client.ts has the other end. The program first writes `ready`. The agent writes a path on a
// line, and gets a line when the storage has answered, see `Ask`. It may never get one.
#include <sys/wait.h>

#include <csignal>
#include <cstdio>
#include <iostream>
#include <string>

#include "../common/unix_listener.h"
#include "ceph.h"
#include "storage.h"

namespace holdfast::storage_probe {
namespace {

const char kUsage[] =
    "usage: holdfast-probe                read the paths on standard input, which systemd connects to the agent\n"
    "       holdfast-probe --socket PATH  serve this socket, for labs and tests\n"
    "       holdfast-probe --lock PATH    say whether a QEMU holds the write lock of this disk\n"
    "       holdfast-probe --blocklist USER MONITORS KEY-FILE CONFIG-FILE\n"
    "                                     say whether this Ceph user may blocklist a client\n";

void Answer() {
  std::cout << "ready" << std::endl;
  for (std::string path; std::getline(std::cin, path);) std::cout << Ask(path) << std::endl;
}

// Starts this program again for each connection, as systemd does. Returns only if it cannot listen.
void Serve(const char* socketPath) {
  const Descriptor listener = ListenAt(socketPath);
  std::signal(SIGCHLD, SIG_IGN);
  while (listener.IsOpen()) {
    const Descriptor agent(accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC));
    if (!agent.IsOpen() || fork() != 0) continue;
    dup2(agent.get(), STDIN_FILENO);
    dup2(agent.get(), STDOUT_FILENO);
    execl("/proc/self/exe", "holdfast-probe", nullptr);
    _exit(1);
  }
}

}  // namespace
}  // namespace holdfast::storage_probe

int main(int argc, char** argv) {
  using namespace holdfast::storage_probe;
  if (argc == 1) {
    Answer();
    return 0;
  }
  const std::string option = argv[1];
  if (option == "--lock" && argc == 3) {
    std::cout << TestLock(argv[2]) << std::endl;
    return 0;
  }
  if (option == "--blocklist" && argc == 6) {
    std::cout << TestBlocklist({argv[2], argv[3], argv[4], argv[5]}) << std::endl;
    return 0;
  }
  if (option != "--socket" || argc != 3) {
    std::fputs(kUsage, stderr);
    return 2;
  }
  Serve(argv[2]);
  std::fprintf(stderr, "holdfast-probe: cannot listen on %s, which is too long or has no directory: choose another path\n",
               argv[2]);
  return 1;
}
