// Owns memory for direct I/O.
#pragma once

#include <cstdlib>
#include <cstring>
#include <memory>

#include "../common/descriptor.h"
#include "layout.h"

namespace holdfast::pulse_disk {

// O_DIRECT needs memory that is aligned like the sectors of the disk.
class Blocks {
 public:
  // All bytes are zero.
  explicit Blocks(size_t count) : bytes_(count * kBlockBytes) {
    void* memory = nullptr;
    if (posix_memalign(&memory, kBlockBytes, bytes_) != 0) std::abort();
    data_.reset(static_cast<char*>(std::memset(memory, 0, bytes_)));
  }

  char* data() const { return data_.get(); }
  char* at(size_t block) const { return data_.get() + block * kBlockBytes; }
  size_t bytes() const { return bytes_; }

 private:
  struct Free {
    void operator()(char* memory) const { std::free(memory); }
  };
  size_t bytes_;
  std::unique_ptr<char, Free> data_;
};

}  // namespace holdfast::pulse_disk
