#include "storage.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/fsuid.h>
#include <sys/random.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstring>

#include "../common/clock.h"
#include "../common/descriptor.h"

namespace holdfast::storage_probe {
namespace {

// Fits disks with sectors of 512 and of 4096 bytes, as O_DIRECT demands.
constexpr size_t kBlockBytes = 4096;

std::string ErrorName() {
  const char* name = strerrorname_np(errno);
  return name == nullptr ? "E" + std::to_string(errno) : name;
}

// Returns the path with its first symbolic link replaced; nothing if it has none.
std::string BehindLink(const std::string& path) {
  // Each device is read by its own process, whatever its names are.
  if (path.compare(0, 5, "/dev/") == 0) return {};
  for (size_t end = 0; end != std::string::npos;) {
    const size_t begin = end + 1;
    end = path.find('/', begin);
    char target[PATH_MAX];
    const ssize_t bytes = readlink(path.substr(0, end).c_str(), target, sizeof target);
    if (bytes <= 0) continue;
    const std::string directory = target[0] == '/' ? "" : path.substr(0, begin);
    return directory + std::string(target, bytes) + (end == std::string::npos ? "" : path.substr(end));
  }
  return {};
}

// A different offset each time, so that no cache along the path holds them all.
off_t SomeBlock(off_t blocks) {
  uint64_t number = 0;
  if (blocks == 0 || getrandom(&number, sizeof number, 0) < 0) return 0;
  return static_cast<off_t>(number % blocks * kBlockBytes);
}

std::string ReadFile(const std::string& path, int flags) {
  const Descriptor file(open(path.c_str(), O_RDONLY | O_CLOEXEC | flags));
  if (!file.IsOpen()) return ErrorName();
  const off_t size = lseek(file.get(), 0, SEEK_END);
  for (const off_t from : {SomeBlock(size / kBlockBytes), off_t{0}}) {
    // Skips the holes of a sparse file, where the file system knows them.
    const off_t place = std::max(from, lseek(file.get(), from, SEEK_DATA)) / kBlockBytes * kBlockBytes;
    alignas(kBlockBytes) static char block[kBlockBytes];
    // Drops what the kernel has cached, for file systems that use their cache despite O_DIRECT.
    posix_fadvise(file.get(), place, kBlockBytes, POSIX_FADV_DONTNEED);
    const ssize_t bytes = pread(file.get(), block, kBlockBytes, place);
    if (bytes < 0) return ErrorName();
    // A hole in the file is all zeros, and needs no read from the disk.
    const bool isHole = std::all_of(block, block + bytes, [](char byte) { return byte == 0; });
    if (!isHole) return (flags & O_DIRECT) != 0 ? "read" : "cached";
  }
  return "cached";
}

// Returns a file with content in the directory; nothing if there is none.
std::string FileIn(const std::string& path, DIR* directory) {
  while (const dirent* entry = readdir(directory)) {
    struct stat status{};
    const bool isKnown = fstatat(dirfd(directory), entry->d_name, &status, AT_SYMLINK_NOFOLLOW) == 0;
    if (isKnown && S_ISREG(status.st_mode) && status.st_size > 0) return path + "/" + entry->d_name;
  }
  return {};
}

std::string Read(const std::string& path) {
  struct stat status{};
  if (stat(path.c_str(), &status) != 0) return ErrorName();
  if (S_ISDIR(status.st_mode)) {
    DIR* directory = opendir(path.c_str());
    if (directory == nullptr) return ErrorName();
    const std::string file = FileIn(path, directory);
    closedir(directory);
    return file.empty() ? "cached" : Read(file);
  }
  // Opening anything else can have side effects: a watchdog would start counting down.
  if (!S_ISREG(status.st_mode) && !S_ISBLK(status.st_mode)) return "ENOTBLK";
  const std::string result = ReadFile(path, O_DIRECT);
  return result == "EINVAL" ? ReadFile(path, 0) : result;
}

// QEMU locks one byte of a disk for each permission that it holds, and one for each that it denies to others
// (block/file-posix.c).
std::string ReadLock(const std::string& path) {
  constexpr off_t kWrites = 101;
  constexpr off_t kDeniesWrites = 201;
  struct stat status{};
  if (stat(path.c_str(), &status) != 0) return ErrorName();
  if (!S_ISREG(status.st_mode) && !S_ISBLK(status.st_mode)) return "ENOTBLK";
  const Descriptor file(open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file.IsOpen()) return ErrorName();
  for (const off_t byte : {kWrites, kDeniesWrites}) {
    struct flock lock{};
    lock.l_type = F_WRLCK;
    lock.l_start = byte;
    lock.l_len = 1;
    if (fcntl(file.get(), F_OFD_GETLK, &lock) != 0) return ErrorName();
    if (lock.l_type == F_UNLCK) return "unlocked";
  }
  return "locked";
}

// NFS with root_squash refuses root, but not QEMU. So this reads as the owner of the file, or of the last directory above it
// that root may see.
std::string ReadAsOwner(const std::string& path, std::string (*read)(const std::string&)) {
  struct stat status{};
  for (std::string above = path; stat(above.c_str(), &status) != 0; above.erase(above.rfind('/'))) {
    if (above.find('/') == std::string::npos) return "EACCES";
  }
  const gid_t group = setfsgid(status.st_gid);
  const uid_t user = setfsuid(status.st_uid);
  const std::string result = read(path);
  setfsuid(user);
  setfsgid(group);
  return result;
}

}  // namespace

std::string Ask(const std::string& path) {
  // The kernel would truncate the path there, and open a different one.
  if (path.find('\0') != std::string::npos) return "EINVAL";
  const std::string target = BehindLink(path);
  if (!target.empty()) return "link " + target;
  const int64_t startNs = BootNs();
  std::string result = Read(path);
  if (result == "EACCES") result = ReadAsOwner(path, Read);
  const bool isError = result[0] == 'E';
  return isError ? result : result + " " + std::to_string((BootNs() - startNs) / kNsPerMs);
}

std::string TestLock(const std::string& path) {
  const std::string result = ReadLock(path);
  return result == "EACCES" ? ReadAsOwner(path, ReadLock) : result;
}

}  // namespace holdfast::storage_probe
