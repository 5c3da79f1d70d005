// The simulated node that the watchdog resets. It is PID 1 of another pid namespace, so killing it kills all its
// processes.
#pragma once

#include <string>

namespace holdfast::emulator {

class Machine {
 public:
  explicit Machine(std::string pidFile) : pidFile_(std::move(pidFile)) {}
  ~Machine() { Forget(); }
  Machine(const Machine&) = delete;
  Machine& operator=(const Machine&) = delete;

  // Opens the process that the pid file names. Returns an error message or an empty string.
  std::string Find();
  // Kills the process that the pid file names. Returns an error message or an empty string.
  std::string Kill();
  void Forget();

  // A pidfd that is readable when the node is dead; -1 if none is open.
  int fd() const { return fd_; }
  int pid() const { return pid_; }

 private:
  std::string pidFile_;
  int fd_ = -1;
  int pid_ = 0;
};

}  // namespace holdfast::emulator
