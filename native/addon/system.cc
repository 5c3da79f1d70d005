#include "system.h"

#include <errno.h>
#include <malloc.h>
#include <sys/socket.h>
#include <unistd.h>

#include <string>

#include "../common/clock.h"
#include "../common/socket_address.h"

namespace holdfast {
namespace {

// boottimeMs(): number
Napi::Value BoottimeMs(const Napi::CallbackInfo& info) {
  return Napi::Number::New(info.Env(), static_cast<double>(BootNs()) / kNsPerMs);
}

// peerCredentials(fd): { pid, uid, gid } of the process at the other end (SO_PEERCRED), or an errno
Napi::Value PeerCredentials(const Napi::CallbackInfo& info) {
  const Napi::Env env = info.Env();
  ucred peer{};
  socklen_t size = sizeof peer;
  if (getsockopt(info[0].ToNumber().Int32Value(), SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0) {
    return Napi::Number::New(env, errno);
  }
  Napi::Object result = Napi::Object::New(env);
  result["pid"] = Napi::Number::New(env, peer.pid);
  result["uid"] = Napi::Number::New(env, peer.uid);
  result["gid"] = Napi::Number::New(env, peer.gid);
  return result;
}

// notify(socket, message): 0 or an errno. Never waits.
Napi::Value Notify(const Napi::CallbackInfo& info) {
  const std::string path = info[0].ToString().Utf8Value();
  const std::string message = info[1].ToString().Utf8Value();
  sockaddr_un address{};
  socklen_t size = 0;
  if (!FillNotifyAddress(path.c_str(), &address, &size)) return Napi::Number::New(info.Env(), ENAMETOOLONG);
  const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) return Napi::Number::New(info.Env(), errno);
  const ssize_t sent = sendto(fd, message.data(), message.size(), MSG_NOSIGNAL,
                              reinterpret_cast<const sockaddr*>(&address), size);
  const int error = sent < 0 ? errno : 0;
  close(fd);
  return Napi::Number::New(info.Env(), error);
}

// trimHeap(): void. By itself, malloc returns only the top of its heap to the kernel.
void TrimHeap(const Napi::CallbackInfo& /*info*/) { malloc_trim(0); }

}  // namespace

void InitSystem(Napi::Env env, Napi::Object exports) {
  exports["boottimeMs"] = Napi::Function::New(env, BoottimeMs, "boottimeMs");
  exports["notify"] = Napi::Function::New(env, Notify, "notify");
  exports["peerCredentials"] = Napi::Function::New(env, PeerCredentials, "peerCredentials");
  exports["trimHeap"] = Napi::Function::New(env, TrimHeap, "trimHeap");
}

}  // namespace holdfast
