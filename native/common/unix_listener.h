// Creates a Unix socket that only its owner can connect to.
#pragma once

#include <sys/socket.h>
#include <sys/stat.h>

#include <utility>

#include "descriptor.h"
#include "socket_address.h"

namespace holdfast {

// Takes over from an earlier process that may still hold the socket. Returns no descriptor if that fails.
inline Descriptor ListenAt(const char* path) {
  sockaddr_un address{};
  struct stat status{};
  if (!FillAddress(path, &address)) return Descriptor();
  if (lstat(path, &status) == 0 && S_ISSOCK(status.st_mode)) unlink(path);
  Descriptor listener(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  umask(0077);
  const bool isBound = bind(listener.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0;
  return isBound && listen(listener.get(), SOMAXCONN) == 0 ? std::move(listener) : Descriptor();
}

}  // namespace holdfast
