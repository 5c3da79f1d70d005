// Converts a path to the address of a Unix socket.
#pragma once

#include <sys/socket.h>
#include <sys/un.h>

#include <cstddef>
#include <cstring>

namespace holdfast {

// Returns false if the path is longer than 107 bytes.
inline bool FillAddress(const char* path, sockaddr_un* address) {
  *address = {};
  address->sun_family = AF_UNIX;
  if (std::strlen(path) >= sizeof address->sun_path) return false;
  std::strcpy(address->sun_path, path);
  return true;
}

// Converts the value of NOTIFY_SOCKET to the address of the socket on which systemd receives messages. An abstract
// address begins with a zero byte, which NOTIFY_SOCKET writes as @, and has none at its end.
inline bool FillNotifyAddress(const char* path, sockaddr_un* address, socklen_t* bytes) {
  if (!FillAddress(path, address)) return false;
  if (address->sun_path[0] == '@') address->sun_path[0] = '\0';
  *bytes = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + std::strlen(path));
  return true;
}

}  // namespace holdfast
