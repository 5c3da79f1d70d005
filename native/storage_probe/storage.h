// Reads storage, bypassing caches wherever possible. Any call here may hang for ever.
#pragma once

#include <string>

namespace holdfast::storage_probe {

// Reads a block of a device, of a file, or of a file in a directory. Returns
//   `read MS`      if the storage has answered, after so many milliseconds;
//   `cached MS`    if a cache on this node may have answered, which proves less;
//   `link TARGET`  if the path leads through a symbolic link, perhaps to other storage. Nothing behind it is touched;
//   the name of the error, such as `EIO`.
std::string Ask(const std::string& path);

// Says whether a QEMU has the disk open as its only writer, without taking a lock. Returns `locked`, `unlocked`, or the
// name of the error.
std::string TestLock(const std::string& path);

}  // namespace holdfast::storage_probe
