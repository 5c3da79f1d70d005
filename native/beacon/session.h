// Sends and receives beacons for one agent, until its connection ends.
#pragma once

#include <cstdint>
#include <istream>
#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "../common/descriptor.h"
#include "beacon.h"
#include "port.h"
#include "siphash.h"

namespace holdfast::beacon {

// src/host/health/beacon-client.ts has the other end of the connection. The agent writes these lines:
//   NODE-ID CLUSTER KEY KEY   first, and only once. CLUSTER has no spaces, and at most 32 bytes. The two halves of the key
//                             are hexadecimal, and 0 if the cluster has no secret.
//   lanes LANE...             all lanes, whenever they have changed. Each is BRIDGE VLAN PORT ADDRESS TAG TAG TAG, see `Lane`.
// It gets these:
//   ready                     when beacons can be sent and received
//   BRIDGE VLAN NODE-ID MS    for each beacon, with the time by CLOCK_BOOTTIME, because the agent may read it late
class Session {
 public:
  explicit Session(Descriptor agent) : agent_(std::move(agent)) {}
  // Returns false if this process cannot send beacons. `errno` has the reason.
  bool Run();

 private:
  // The path of one network through one uplink. A VLAN or a tag of 0 means none.
  struct Lane {
    std::string bridge;
    uint32_t vlan;
    std::string port;
    Address source;
    uint16_t sentTag;
    // A port may accept a VLAN both tagged and untagged.
    uint16_t heardTags[2];
  };

  // Returns false when the agent has disconnected, or sends anything else.
  bool ReadLines();
  bool Take(const std::string& line);
  bool TakeLanes(std::istream& words);
  // Returns this node's beacon for the lane, without sequence and signature.
  Beacon BeaconFor(const Lane& lane) const;
  uint64_t SignatureOf(const Beacon& beacon) const;
  void Send();
  void Hear(const std::string& port, const Frame& frame);
  // True if another node has sent the frame for this lane, and it is not a replay.
  bool IsFresh(const Lane& lane, const Frame& frame);
  // Never blocks. If the agent does not read, it misses lines.
  void Report(const std::string& line);

  Descriptor agent_;
  std::string received_;
  // This node's beacon, without a bridge. Its version is 0 until the agent has identified itself.
  Beacon own_{};
  SipKey key_;
  uint32_t sequence_ = 0;
  std::vector<Lane> lanes_;
  std::map<std::string, Port> ports_;
  // For each network, how many beacons were received from each node since this node last sent one.
  std::map<std::string, std::map<uint32_t, int>> heard_;
  // The last sequence number by bridge, VLAN, node and session.
  std::map<std::tuple<std::string, uint32_t, uint32_t, uint64_t>, uint32_t> sequences_;
  int64_t dueNs_ = 0;
};

}  // namespace holdfast::beacon
