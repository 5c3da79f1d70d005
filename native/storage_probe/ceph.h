// Tests the capabilities of a Ceph user. librados is loaded on demand: a node has it if its QEMU can open RBD images.
#pragma once

#include <string>

namespace holdfast::storage_probe {

// All but the user may be empty, for Ceph's defaults.
struct CephAccess {
  std::string user;
  std::string monitors;
  std::string keyFile;
  std::string configFile;
};

// Says whether the user may blocklist a client, which breaking the lock of a failed node needs. Changes nothing.
// Returns `allowed`, `denied` or `unknown`.
std::string TestBlocklist(const CephAccess& access);

}  // namespace holdfast::storage_probe
