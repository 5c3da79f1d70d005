// A heartbeat disk has 1024 blocks of 4096 bytes. Block 0 is the header, and block n belongs to the node with the id n.
// src/wire/disk-pulse.ts has the content of the other blocks.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

namespace holdfast::pulse_disk {

// Fits disks with sectors of 512 and of 4096 bytes.
constexpr size_t kBlockBytes = 4096;
constexpr uint32_t kBlocks = 1024;
constexpr size_t kDiskBytes = kBlockBytes * kBlocks;
constexpr size_t kIdBytes = 16;
// Every round reads at least this many blocks. Some programs leave block 0 alone when they take a disk, and put their
// superblock further in: up to 64 KiB, for GFS2 and Btrfs.
constexpr uint32_t kGuardedBlocks = 17;

// Integers are in host byte order, which is little endian on every platform that Holdfast runs on.
struct Header {
  char magic[8];
  uint32_t version;
  uint32_t unused;
  uint8_t id[kIdBytes];  // random, so that nodes can see whether they share a disk
  char cluster[256];     // ends with a zero byte; a longer name is truncated
  uint64_t checksum;     // of everything before it
};
static_assert(sizeof(Header) == 296, "the layout of the header must not depend on the compiler");

// Returns false if there are no random numbers.
bool MakeHeader(const std::string& cluster, Header* header);

// Checks the first `count` blocks of a disk. Returns nothing if they are the header of this cluster and slots, else a problem
// (see problems.h).
std::string CheckBlocks(const char* blocks, size_t count, const std::string& cluster);

bool IsZero(const char* data, size_t bytes);

}  // namespace holdfast::pulse_disk
