#include "ceph.h"

#include <dlfcn.h>

#include <cerrno>
#include <memory>

namespace holdfast::storage_probe {
namespace {

// The monitor checks the capability before it parses the address. This one has the form that `profile rbd` demands, but
// is no address, so nothing is blocklisted.
constexpr char kCommand[] = R"({"prefix":"osd blocklist","blocklistop":"add","addr":"holdfast-capability-test/0"})";

template <typename Function>
Function* Find(void* library, const char* name) {
  return reinterpret_cast<Function*>(dlsym(library, name));
}

}  // namespace

std::string TestBlocklist(const CephAccess& access) {
  // It stays loaded, because it registers exit handlers.
  void* library = dlopen("librados.so.2", RTLD_LAZY);
  if (library == nullptr) return "unknown";
  const auto create = Find<int(void**, const char*)>(library, "rados_create");
  const auto readConfig = Find<int(void*, const char*)>(library, "rados_conf_read_file");
  const auto set = Find<int(void*, const char*, const char*)>(library, "rados_conf_set");
  const auto connect = Find<int(void*)>(library, "rados_connect");
  const auto shutdown = Find<void(void*)>(library, "rados_shutdown");
  const auto send = Find<int(void*, const char**, size_t, const char*, size_t, char**, size_t*, char**, size_t*)>(
      library, "rados_mon_command");
  if (!create || !readConfig || !set || !connect || !shutdown || !send) return "unknown";

  void* handle = nullptr;
  if (create(&handle, access.user.c_str()) != 0) return "unknown";
  const std::unique_ptr<void, void (*)(void*)> cluster(handle, shutdown);
  // As for QEMU, the default file need not exist.
  readConfig(handle, access.configFile.empty() ? nullptr : access.configFile.c_str());
  if (!access.monitors.empty()) set(handle, "mon_host", access.monitors.c_str());
  if (!access.keyFile.empty()) set(handle, "keyfile", access.keyFile.c_str());
  if (connect(handle) != 0) return "unknown";
  const char* command = kCommand;
  const int result = send(handle, &command, 1, "", 0, nullptr, nullptr, nullptr, nullptr);
  if (result == -EACCES) return "denied";
  return result == -EINVAL ? "allowed" : "unknown";
}

}  // namespace holdfast::storage_probe
