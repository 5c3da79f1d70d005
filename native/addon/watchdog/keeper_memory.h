// Locked memory for the keeper: its stack, its state and the code that it runs. A thread that has to wait for a page
// from disk could not pet in time, and the disk may hang.
#pragma once

#include <cstddef>

namespace holdfast {

// A guard page, the stack of the thread, and the requested bytes. Locked if RLIMIT_MEMLOCK permits.
class KeeperMemory {
 public:
  static constexpr size_t kStackBytes = 256 * 1024;
  // The top of the stack, which holds the descriptor of the thread and its thread-local variables. Child processes share
  // it, and only it, because the C library writes to the descriptors of all threads in a new child.
  static constexpr size_t kSharedBytes = 64 * 1024;

  explicit KeeperMemory(size_t bytes);

  // 0 or the errno of mmap.
  int error() const { return error_; }
  bool locked() const { return locked_; }
  void* stack() const { return base_ + kGuardBytes; }
  void* bytes() const { return base_ + kGuardBytes + kStackBytes; }
  // This is not a destructor, because the owner of this object may itself live in the memory.
  void Unmap() const;

 private:
  // The largest page size on any platform that Node supports (arm64, ppc64le), so that the stack begins on a page
  // boundary.
  static constexpr size_t kGuardBytes = 64 * 1024;

  char* base_ = nullptr;
  size_t size_ = 0;
  int error_ = 0;
  bool locked_ = false;
};

// Locks the code and data of the addon and of libc, about 2 MB. Returns false if any part could not be locked. mlockall
// cannot be used: V8 aborts if its pages are locked.
bool LockCode();

// Prevents the addon from being unloaded, because the keeper may outlive the worker thread that has loaded it.
void PinCode();

}  // namespace holdfast
