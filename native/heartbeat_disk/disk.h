// The heartbeat disk as one node uses it. Any call here may hang for ever.
#pragma once

#include <string>

#include "../common/descriptor.h"
#include "blocks.h"
#include "layout.h"

namespace holdfast::pulse_disk {

// For a directory, returns the file in it; any other path is returned unchanged.
std::string FileOf(const std::string& path, const std::string& cluster);

// Opens a file or block device for direct I/O. Returns a problem.
std::string OpenDirect(const std::string& path, int moreFlags, Descriptor* file);

// Reads or writes all blocks from the first one. Returns a problem.
std::string ReadBlocks(const Descriptor& file, const Blocks& blocks);
std::string WriteBlocks(const Descriptor& file, const Blocks& blocks, size_t firstBlock);

class Disk {
 public:
  // `slots` is the number of blocks to read, with the header.
  Disk(std::string path, std::string cluster, uint32_t ownSlot, uint32_t slots);

  // Reads all slots, and returns a problem. Opens the disk if necessary, also after errors.
  std::string Read();
  // Writes this node's slot, and returns a problem. Must follow a successful `Read`, which has checked that this is
  // still the cluster's disk.
  std::string Write(const std::string& content);

  const Blocks& blocks() const { return read_; }
  // The block that `Write` has written last.
  const Blocks& written() const { return own_; }
  uint32_t slots() const { return slots_; }
  uint32_t ownSlot() const { return ownSlot_; }

 private:
  std::string path_;
  std::string cluster_;
  uint32_t ownSlot_;
  uint32_t slots_;
  Blocks read_;
  Blocks own_{1};
  Descriptor file_;
};

}  // namespace holdfast::pulse_disk
