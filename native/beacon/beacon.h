// The content of a beacon. Guests on other nodes receive it too, and may replay it.
#pragma once

#include <net/if.h>

#include <cstddef>
#include <cstdint>

namespace holdfast::beacon {

// The EtherType that IEEE 802 reserves for local experiments. Any program may use it, so `kVersion` is unlikely to
// occur by chance.
constexpr uint16_t kEtherType = 0x88B5;
constexpr uint32_t kVersion = 0x48464201;  // "HFB" and 1

constexpr size_t kClusterBytes = 32;

// Integers are in network byte order. Unused bytes of strings are zero.
struct Beacon {
  uint32_t version;
  uint32_t nodeId;
  char cluster[kClusterBytes];
  // A miswired cable may connect bridges with different names. Guests of one do not belong on the other.
  char bridge[IFNAMSIZ];
  // The VLAN of the guests, or 0.
  uint32_t vlan;
  // Counts up within a session. A node's clock may be set back, so it cannot be used to order beacons.
  uint32_t sequence;
  // Random, for each process.
  uint64_t session;
  // SipHash of all that comes before.
  uint64_t signature;
};
static_assert(offsetof(Beacon, vlan) == 56 && sizeof(Beacon) == 80, "the layout of a beacon must not depend on the compiler");

}  // namespace holdfast::beacon
