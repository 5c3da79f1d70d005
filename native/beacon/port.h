// An uplink of a bridge, on which beacons are sent and received. On the bridge itself, frames from the switch would be
// indistinguishable from those of a local guest, and frames of the guests' VLANs would not arrive.
#pragma once

#include <net/ethernet.h>

#include <array>
#include <cstdint>
#include <optional>
#include <string>

#include "../common/descriptor.h"
#include "beacon.h"

namespace holdfast::beacon {

using Address = std::array<uint8_t, ETH_ALEN>;

struct Frame {
  // Fields that the frame lacked are zero.
  Beacon beacon;
  size_t bytes;
  // Its VLAN, or 0.
  uint16_t tag;
};

class Port {
 public:
  // Opens the interface, or reopens it after it was replaced. Without one, nothing is sent or received.
  void Attach(const std::string& name);
  void Send(const Beacon& beacon, const Address& source, uint16_t tag) const;
  // Never blocks. Returns nothing for a frame that is not an incoming broadcast.
  std::optional<Frame> Receive() const;
  int descriptor() const { return socket_.get(); }

 private:
  Descriptor socket_;
};

}  // namespace holdfast::beacon
