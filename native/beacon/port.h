// An uplink of a bridge, on which beacons are sent and received. On the bridge itself, nothing would tell whether a frame has
// come from the switch or from a local guest, and frames of the guests' VLANs would not arrive.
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
  // What the frame did not have is zero.
  Beacon beacon;
  size_t bytes;
  // Its VLAN, or 0.
  uint16_t tag;
};

class Port {
 public:
  // Opens the interface, also again after it was replaced. Without one, nothing is sent or received.
  void Attach(const std::string& name);
  void Send(const Beacon& beacon, const Address& source, uint16_t tag) const;
  // Never waits. Returns nothing for a frame that is no broadcast from outside.
  std::optional<Frame> Receive() const;
  int descriptor() const { return socket_.get(); }

 private:
  Descriptor socket_;
};

}  // namespace holdfast::beacon
