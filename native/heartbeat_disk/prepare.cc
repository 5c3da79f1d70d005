#include "prepare.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>

#include "disk.h"
#include "problems.h"

namespace holdfast::pulse_disk {
namespace {

constexpr long kGfs2Magic = 0x01161970;

// Their locking depends on the cluster network, so they freeze exactly when pulses need them.
bool NeedsNetworkOfCluster(const std::string& path) {
  struct statfs system{};
  if (statfs(path.c_str(), &system) != 0) return false;
  return system.f_type == kGfs2Magic || system.f_type == OCFS2_SUPER_MAGIC;
}

bool HasPartitions(dev_t device) {
  const std::string folder = "/sys/dev/block/" + std::to_string(major(device)) + ":" + std::to_string(minor(device));
  DIR* entries = opendir(folder.c_str());
  if (entries == nullptr) return false;
  bool found = false;
  while (const dirent* entry = readdir(entries)) {
    const std::string name = entry->d_name;
    found = found || (name[0] != '.' && access((folder + "/" + name + "/partition").c_str(), F_OK) == 0);
  }
  closedir(entries);
  return found;
}

std::string WriteHeader(const Descriptor& file, const std::string& cluster, bool isFile) {
  Header header;
  if (!MakeHeader(cluster, &header)) return Failed("random");
  // A file may have no blocks allocated yet. Pulses must not need to allocate any.
  std::string problem = isFile ? WriteBlocks(file, Blocks(kBlocks), 0) : "";
  if (!problem.empty()) return problem;
  const Blocks first(1);
  std::memcpy(first.data(), &header, sizeof header);
  problem = WriteBlocks(file, first, 0);
  if (problem.empty() && fsync(file.get()) != 0) problem = Failed("write");
  return problem.empty() ? "prepared" : problem;
}

std::string PrepareExisting(const std::string& path, const std::string& cluster) {
  struct stat status{};
  if (stat(path.c_str(), &status) != 0) return errno == ENOENT ? "missing" : Failed("open");
  const bool isFile = S_ISREG(status.st_mode);
  // A longer file may have data after its first part, such as the image of a disk.
  if (isFile && status.st_size != static_cast<off_t>(kDiskBytes)) return "size";
  if (!isFile && HasPartitions(status.st_rdev)) return "partitions";
  Descriptor disk;
  // With O_EXCL, a device that is mounted, or part of LVM, RAID or multipath, cannot be opened.
  std::string problem = OpenDirect(path, isFile ? 0 : O_EXCL, &disk);
  if (!problem.empty()) return problem;
  const Blocks all(kBlocks);
  problem = ReadBlocks(disk, all);
  if (!problem.empty()) return problem;
  problem = CheckBlocks(all.data(), kBlocks, cluster);
  if (problem.empty()) return "ready";
  if (problem != "unprepared") return problem;
  return IsZero(all.data(), all.bytes()) ? WriteHeader(disk, cluster, isFile) : "foreign";
}

}  // namespace

std::string Prepare(const std::string& path, const std::string& cluster) {
  if (NeedsNetworkOfCluster(path)) return "filesystem";
  const std::string file = FileOf(path, cluster);
  if (file == path) return PrepareExisting(path, cluster);
  Descriptor created;
  const std::string problem = OpenDirect(file, O_CREAT | O_EXCL, &created);
  if (problem == "open EEXIST") {
    const std::string result = PrepareExisting(file, cluster);
    // An earlier attempt was killed.
    return result == "size" ? "unfinished " + file : result;
  }
  if (!problem.empty()) return problem;
  const std::string result = WriteHeader(created, cluster, true);
  if (result != "prepared") unlink(file.c_str());
  return result;
}

std::string Inspect(const std::string& path, const std::string& cluster) {
  if (NeedsNetworkOfCluster(path)) return "filesystem";
  if (access(path.c_str(), F_OK) != 0) return errno == ENOENT ? "missing" : Failed("open");
  Descriptor disk;
  std::string problem = OpenDirect(FileOf(path, cluster), 0, &disk);
  // The directory exists, but not the file in it.
  if (problem == "missing") return "unprepared";
  const Blocks first(1);
  if (problem.empty()) problem = ReadBlocks(disk, first);
  if (problem.empty()) problem = CheckBlocks(first.data(), 1, cluster);
  return problem.empty() ? "ready" : problem;
}

}  // namespace holdfast::pulse_disk
