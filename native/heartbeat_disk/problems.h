// A problem is a word, with a detail after a space: `unprepared`, `cluster office`, `write EIO`. An empty string means
// that there is none. src/host/heartbeat-disk/problems.ts has a sentence with a remedy for each.
#pragma once

#include <cerrno>
#include <cstring>
#include <string>

namespace holdfast::pulse_disk {

// Names the operation that has just failed.
inline std::string Failed(const char* operation) {
  const char* name = strerrorname_np(errno);
  return std::string(operation) + " " + (name == nullptr ? "unknown" : name);
}

}  // namespace holdfast::pulse_disk
