#include "descriptor_store.h"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <cerrno>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <cstring>

#include "../../common/socket_address.h"

namespace holdfast {
namespace {

constexpr int kDropMs = 1'000;
// The first descriptor that systemd passes (sd_listen_fds(3)).
constexpr int kFirstPassed = 3;

// Returns the position of a name in a colon-separated list, or -1.
int PositionOf(const char* name, const char* list) {
  const size_t length = std::strlen(name);
  for (int position = 0; list != nullptr; position++) {
    const char* end = std::strchr(list, ':');
    const size_t size = end == nullptr ? std::strlen(list) : static_cast<size_t>(end - list);
    if (size == length && std::strncmp(list, name, size) == 0) return position;
    list = end == nullptr ? nullptr : end + 1;
  }
  return -1;
}

}  // namespace

DescriptorStore::DescriptorStore(const char* name) {
  std::snprintf(name_, sizeof name_, "%s", name);
  const char* path = std::getenv("NOTIFY_SOCKET");
  if (path == nullptr || !FillNotifyAddress(path, &address_, &addressBytes_)) return;
  socket_ = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  const char* process = std::getenv("LISTEN_PID");
  if (process == nullptr || std::atoi(process) != getpid()) return;
  const int position = PositionOf(name, std::getenv("LISTEN_FDNAMES"));
  if (position < 0) return;
  taken_ = kFirstPassed + position;
  fcntl(taken_, F_SETFD, FD_CLOEXEC);
}

DescriptorStore::~DescriptorStore() {
  if (socket_ >= 0) close(socket_);
  if (taken_ >= 0) close(taken_);
}

int DescriptorStore::Take() {
  const int fd = taken_;
  taken_ = -1;
  return fd;
}

void DescriptorStore::Keep(int fd) {
  char message[64];
  std::snprintf(message, sizeof message, "FDSTORE=1\nFDNAME=%s", name_);
  // If this fails, the device is closed when the process exits, and the next agent reopens it.
  Send(message, fd);
}

int DescriptorStore::Drop() {
  if (addressBytes_ == 0) return 0;
  char message[64];
  std::snprintf(message, sizeof message, "FDSTOREREMOVE=1\nFDNAME=%s", name_);
  if (!Send(message, -1)) return EPIPE;
  // systemd closes its end of this pipe when it has handled all earlier messages.
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return EPIPE;
  // The pipe also hangs up if systemd never got it.
  const bool isSent = Send("BARRIER=1", ends[1]);
  close(ends[1]);
  pollfd polled{ends[0], 0, 0};
  const bool isDone = poll(&polled, 1, kDropMs) == 1;
  close(ends[0]);
  if (!isSent) return EPIPE;
  return isDone ? 0 : ETIMEDOUT;
}

bool DescriptorStore::Send(const char* message, int fd) {
  if (socket_ < 0) return false;
  iovec part{const_cast<char*>(message), std::strlen(message)};
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof fd)] = {};
  msghdr header{};
  header.msg_name = &address_;
  header.msg_namelen = addressBytes_;
  header.msg_iov = &part;
  header.msg_iovlen = 1;
  if (fd >= 0) {
    header.msg_control = control;
    header.msg_controllen = sizeof control;
    cmsghdr* attached = CMSG_FIRSTHDR(&header);
    attached->cmsg_level = SOL_SOCKET;
    attached->cmsg_type = SCM_RIGHTS;
    attached->cmsg_len = CMSG_LEN(sizeof fd);
    std::memcpy(CMSG_DATA(attached), &fd, sizeof fd);
  }
  return sendmsg(socket_, &header, MSG_NOSIGNAL) >= 0;
}

}  // namespace holdfast
