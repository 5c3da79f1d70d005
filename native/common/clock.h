// The clock of leases and watchdogs. The connection to corosync uses std::chrono::steady_clock.
#pragma once

#include <time.h>

#include <cstdint>

namespace holdfast {

constexpr int64_t kNsPerMs = 1'000'000;
constexpr int64_t kNsPerSecond = 1'000'000'000;

// Returns CLOCK_BOOTTIME in nanoseconds. It cannot be set, and includes the time during which the node is suspended.
inline int64_t BootNs() {
  timespec now{};
  clock_gettime(CLOCK_BOOTTIME, &now);
  return now.tv_sec * kNsPerSecond + now.tv_nsec;
}

}  // namespace holdfast
