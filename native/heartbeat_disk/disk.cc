#include "disk.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>

#include "problems.h"

namespace holdfast::pulse_disk {

std::string FileOf(const std::string& path, const std::string& cluster) {
  struct stat status{};
  if (stat(path.c_str(), &status) != 0 || !S_ISDIR(status.st_mode)) return path;
  std::string name = "holdfast-" + cluster + ".pulses";
  std::replace(name.begin(), name.end(), '/', '_');
  return path + "/" + name;
}

std::string OpenDirect(const std::string& path, int moreFlags, Descriptor* file) {
  // Opening another kind of device can have side effects: a watchdog would start counting down.
  struct stat status{};
  if (stat(path.c_str(), &status) == 0 && !S_ISREG(status.st_mode) && !S_ISBLK(status.st_mode)) return "kind";
  *file = Descriptor(open(path.c_str(), O_RDWR | O_DIRECT | O_DSYNC | O_CLOEXEC | moreFlags, 0600));
  if (file->IsOpen()) return {};
  return errno == ENOENT ? "missing" : errno == EINVAL ? "indirect" : Failed("open");
}

std::string ReadBlocks(const Descriptor& file, const Blocks& blocks) {
  const ssize_t bytes = pread(file.get(), blocks.data(), blocks.bytes(), 0);
  if (bytes < 0) return Failed("read");
  return static_cast<size_t>(bytes) < blocks.bytes() ? "small" : "";
}

std::string WriteBlocks(const Descriptor& file, const Blocks& blocks, size_t firstBlock) {
  const ssize_t bytes = pwrite(file.get(), blocks.data(), blocks.bytes(), static_cast<off_t>(firstBlock * kBlockBytes));
  if (bytes >= 0 && static_cast<size_t>(bytes) < blocks.bytes()) errno = ENOSPC;
  return static_cast<size_t>(bytes) == blocks.bytes() ? "" : Failed("write");
}

Disk::Disk(std::string path, std::string cluster, uint32_t ownSlot, uint32_t slots)
    : path_(std::move(path)),
      cluster_(std::move(cluster)),
      ownSlot_(ownSlot),
      slots_(slots),
      read_(std::max(slots, kGuardedBlocks)) {}

std::string Disk::Read() {
  struct stat status{};
  // The file may have been replaced, or the device may have disappeared and come back.
  if (file_.IsOpen() && (fstat(file_.get(), &status) != 0 || status.st_nlink == 0)) file_.Close();
  std::string problem;
  if (!file_.IsOpen()) problem = OpenDirect(FileOf(path_, cluster_), 0, &file_);
  if (problem.empty()) problem = ReadBlocks(file_, read_);
  if (problem.empty()) problem = CheckBlocks(read_.data(), read_.bytes() / kBlockBytes, cluster_);
  if (!problem.empty()) file_.Close();
  return problem;
}

std::string Disk::Write(const std::string& content) {
  std::memset(own_.data(), 0, own_.bytes());
  content.copy(own_.data(), own_.bytes());
  std::string problem = WriteBlocks(file_, own_, ownSlot_);
  if (!problem.empty()) file_.Close();
  return problem;
}

}  // namespace holdfast::pulse_disk
