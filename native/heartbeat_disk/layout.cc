#include "layout.h"

#include <sys/random.h>

#include <algorithm>
#include <cstring>

namespace holdfast::pulse_disk {
namespace {

constexpr char kMagic[8] = {'H', 'F', 'P', 'U', 'L', 'S', 'E', 'S'};
constexpr uint32_t kVersion = 1;
// The first bytes of a slot in use, before the digit of its format.
constexpr char kSlotMagic[3] = {'H', 'F', 'D'};
constexpr size_t kSectorBytes = 512;

// FNV-1a.
uint64_t ChecksumOf(const Header& header) {
  const auto* bytes = reinterpret_cast<const uint8_t*>(&header);
  uint64_t sum = 0xcbf29ce484222325;
  for (size_t i = 0; i < offsetof(Header, checksum); ++i) sum = (sum ^ bytes[i]) * 0x100000001b3;
  return sum;
}

// A write may be torn between two sectors, so only the first sector shows who wrote the block.
bool IsSlot(const char* block) {
  return IsZero(block, kSectorBytes) || std::memcmp(block, kSlotMagic, sizeof kSlotMagic) == 0;
}

// Partition tables and most file systems keep the first bytes of a disk for a boot loader, so the header survives them.
bool HasForeignData(const char* blocks, size_t count) {
  for (size_t slot = 1; slot < count; ++slot) {
    if (!IsSlot(blocks + slot * kBlockBytes)) return true;
  }
  return !IsZero(blocks + sizeof(Header), kBlockBytes - sizeof(Header));
}

}  // namespace

bool MakeHeader(const std::string& cluster, Header* header) {
  *header = {};
  std::memcpy(header->magic, kMagic, sizeof kMagic);
  header->version = kVersion;
  cluster.copy(header->cluster, sizeof header->cluster - 1);
  if (getrandom(header->id, sizeof header->id, 0) != sizeof header->id) return false;
  header->checksum = ChecksumOf(*header);
  return true;
}

std::string CheckBlocks(const char* blocks, size_t count, const std::string& cluster) {
  Header header;
  std::memcpy(&header, blocks, sizeof header);
  if (IsZero(blocks, sizeof header)) return HasForeignData(blocks, count) ? "foreign" : "unprepared";
  if (std::memcmp(header.magic, kMagic, sizeof kMagic) != 0) return "foreign";
  // The rest of a later version may look different.
  if (header.version != kVersion) return "version " + std::to_string(header.version);
  if (header.checksum != ChecksumOf(header) || HasForeignData(blocks, count)) return "foreign";
  const std::string name(header.cluster, strnlen(header.cluster, sizeof header.cluster));
  return name == cluster.substr(0, sizeof header.cluster - 1) ? "" : "cluster " + name;
}

bool IsZero(const char* data, size_t bytes) {
  return std::all_of(data, data + bytes, [](char byte) { return byte == 0; });
}

}  // namespace holdfast::pulse_disk
