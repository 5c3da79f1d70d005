#include "spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <string>
#include <vector>

namespace holdfast {
namespace {

constexpr int kStreams = 3;

// An array of JavaScript strings, as execve(2) takes it.
class Words {
 public:
  explicit Words(const Napi::Array& array) {
    for (uint32_t i = 0; i < array.Length(); i++) words_.push_back(array.Get(i).ToString().Utf8Value());
    for (std::string& word : words_) pointers_.push_back(word.data());
    pointers_.push_back(nullptr);
  }
  char* const* Get() const { return pointers_.data(); }

 private:
  std::vector<std::string> words_;
  std::vector<char*> pointers_;
};

// Returns 0 or an errno. A stream of -1 is /dev/null.
int Start(const char* path, const Words& args, const Words& environment, const int (&streams)[kStreams], pid_t* pid) {
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  int error = posix_spawn_file_actions_addchdir_np(&actions, "/");
  for (int i = 0; i < kStreams && error == 0; i++) {
    error = streams[i] < 0 ? posix_spawn_file_actions_addopen(&actions, i, "/dev/null", O_RDONLY, 0)
                           : posix_spawn_file_actions_adddup2(&actions, streams[i], i);
  }
#if __GLIBC_PREREQ(2, 34)
  // All descriptors are closed on exec anyway. This way, an exec that hangs does not hold the watchdog meanwhile.
  if (error == 0) error = posix_spawn_file_actions_addclosefrom_np(&actions, kStreams);
#endif
  // Node ignores SIGPIPE, which the program must not inherit. sigfillset would omit the C library's own signals.
  sigset_t all, none;
  memset(&all, 0xff, sizeof all);
  sigemptyset(&none);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  posix_spawnattr_setsigdefault(&attributes, &all);
  posix_spawnattr_setsigmask(&attributes, &none);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK);
  if (error == 0) error = posix_spawn(pid, path, &actions, &attributes, args.Get(), environment.Get());
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&actions);
  return error;
}

// spawn(path, args, environment, hasInput): { pid, stdin, stdout, stderr }, or null if it cannot be started
Napi::Value Spawn(const Napi::CallbackInfo& info) {
  const Napi::Env env = info.Env();
  int ours[kStreams] = {-1, -1, -1};
  int theirs[kStreams] = {-1, -1, -1};
  int error = 0;
  for (int i = info[3].ToBoolean() ? 0 : 1; i < kStreams && error == 0; i++) {
    int pair[2] = {-1, -1};
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0) error = errno;
    ours[i] = pair[0];
    theirs[i] = pair[1];
  }
  pid_t pid = 0;
  if (error == 0) {
    const std::string path = info[0].ToString().Utf8Value();
    error = Start(path.c_str(), Words(info[1].As<Napi::Array>()), Words(info[2].As<Napi::Array>()), theirs, &pid);
  }
  for (int i = 0; i < kStreams; i++) {
    if (theirs[i] >= 0) close(theirs[i]);
    if (ours[i] >= 0 && error != 0) close(ours[i]);
  }
  if (error != 0) return env.Null();
  Napi::Object result = Napi::Object::New(env);
  result["pid"] = Napi::Number::New(env, pid);
  result["stdin"] = Napi::Number::New(env, ours[0]);
  result["stdout"] = Napi::Number::New(env, ours[1]);
  result["stderr"] = Napi::Number::New(env, ours[2]);
  return result;
}

// reap(pid): the exit status, the negated number of the signal that killed it, or null while it runs. Never waits.
Napi::Value Reap(const Napi::CallbackInfo& info) {
  int status = 0;
  if (waitpid(info[0].ToNumber().Int32Value(), &status, WNOHANG) <= 0) return info.Env().Null();
  return Napi::Number::New(info.Env(), WIFSIGNALED(status) ? -WTERMSIG(status) : WEXITSTATUS(status));
}

// closeIfEnded(fd): closes a program's stream if nothing is left to read and nobody can write to it. Never waits.
Napi::Value CloseIfEnded(const Napi::CallbackInfo& info) {
  const int fd = info[0].ToNumber().Int32Value();
  char byte = 0;
  const bool has_ended = recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 0;
  if (has_ended) close(fd);
  return Napi::Boolean::New(info.Env(), has_ended);
}

}  // namespace

void InitSpawn(Napi::Env env, Napi::Object exports) {
  exports["spawn"] = Napi::Function::New(env, Spawn, "spawn");
  exports["reap"] = Napi::Function::New(env, Reap, "reap");
  exports["closeIfEnded"] = Napi::Function::New(env, CloseIfEnded, "closeIfEnded");
}

}  // namespace holdfast
