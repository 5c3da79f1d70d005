// The events that the corosync thread sends to JavaScript. They correspond to LinkEvent in src/host/os/native.ts.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace holdfast {

using Bytes = std::vector<uint8_t>;

struct RingId {
  uint32_t nodeId = 0;
  uint64_t seq = 0;
  bool operator==(const RingId& other) const { return nodeId == other.nodeId && seq == other.seq; }
};

using CmapValue = std::variant<double, std::string>;
using CmapKeys = std::vector<std::pair<std::string, CmapValue>>;

// What cmap and votequorum say. src/host/corosync/configuration.ts interprets it.
struct ConfigurationEvent {
  CmapKeys keys;
  uint32_t localNodeId = 0;
  uint32_t highestExpectedVotes = 0;
  // 0 unless a quorum device is configured.
  uint32_t deviceVotes = 0;
  bool deviceIsVoting = false;
  // VOTEQUORUM_INFO_*
  uint32_t quorumFlags = 0;
};

struct QuorumEvent {
  bool quorate = false;
  RingId ring;
  std::vector<uint32_t> members;
  bool operator==(const QuorumEvent& other) const {
    return quorate == other.quorate && ring == other.ring && members == other.members;
  }
};

struct RingEvent {
  RingId ring;
  std::vector<uint32_t> members;
  bool operator==(const RingEvent& other) const { return ring == other.ring && members == other.members; }
};

struct GroupMember {
  uint32_t nodeId;
  uint32_t pid;
};

struct GroupEvent {
  std::vector<GroupMember> members;
  std::vector<GroupMember> joined;
  std::vector<GroupMember> left;
};

struct MessageEvent {
  uint32_t nodeId;
  uint32_t pid;
  Bytes data;
};

struct DisconnectedEvent {
  std::string reason;
};

// The last event. The thread has left the group and is exiting.
struct ClosedEvent {};

using Event = std::variant<ConfigurationEvent, QuorumEvent, RingEvent, GroupEvent, MessageEvent, DisconnectedEvent,
                           ClosedEvent>;

using EventSink = std::function<void(Event)>;

}  // namespace holdfast
