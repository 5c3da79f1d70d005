// Keeps a descriptor open in systemd while the agent is restarted (sd_notify(3), FDSTORE). Without systemd it does nothing.
#pragma once

#include <sys/socket.h>
#include <sys/un.h>

namespace holdfast {

class DescriptorStore {
 public:
  // Takes the descriptor of that name that an earlier agent has left. Reads the environment, so it must be called by the
  // JavaScript thread.
  explicit DescriptorStore(const char* name);
  ~DescriptorStore();
  DescriptorStore(const DescriptorStore&) = delete;
  DescriptorStore& operator=(const DescriptorStore&) = delete;

  // Returns the descriptor that was left, or -1. The caller owns it from now on.
  int Take();
  // The following functions allocate no memory and take no lock, because the keeper calls them.
  // Leaves a descriptor in the store.
  void Keep(int fd);
  // Asks systemd to close the descriptor, and waits up to a second. Returns 0 if it has done so, EPIPE if it could not be
  // asked, and ETIMEDOUT if it has not answered.
  int Drop();

 private:
  bool Send(const char* message, int fd);

  char name_[32];
  int socket_ = -1;
  int taken_ = -1;
  sockaddr_un address_{};
  socklen_t addressBytes_ = 0;
};

}  // namespace holdfast
