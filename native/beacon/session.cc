#include "session.h"

#include <arpa/inet.h>
#include <endian.h>
#include <poll.h>
#include <sys/random.h>
#include <sys/socket.h>

#include <algorithm>
#include <cstring>
#include <sstream>

#include "../common/clock.h"

namespace holdfast::beacon {
namespace {

constexpr int64_t kIntervalNs = kNsPerSecond;
// Each beacon wakes every guest on the bridge. With more nodes than this, each sends fewer, so that there are never more than
// this many in a second.
constexpr size_t kBeaconsPerInterval = 8;
// More nodes than any cluster has. Without a secret, a guest can forge beacons from any node. It must not be able to
// flood the agent, or exhaust the memory.
constexpr size_t kMaxNodes = 64;
constexpr size_t kMaxSequences = 65536;
constexpr size_t kMaxLineBytes = 1 << 20;

}  // namespace

bool Session::Run() {
  if (!Descriptor(socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC, 0)).IsOpen()) return false;
  if (getrandom(&own_.session, sizeof own_.session, 0) < 0) return false;
  Report("ready");
  for (;;) {
    const int64_t leftMs = std::max<int64_t>(0, (dueNs_ - BootNs() + kNsPerMs - 1) / kNsPerMs);
    std::vector<pollfd> polled = {{agent_.get(), POLLIN, 0}};
    for (const auto& [name, port] : ports_) polled.push_back({port.descriptor(), POLLIN, 0});
    if (poll(polled.data(), polled.size(), lanes_.empty() ? -1 : static_cast<int>(leftMs)) < 0) continue;
    size_t i = 0;
    for (const auto& [name, port] : ports_) {
      if (polled[++i].revents == 0) continue;
      if (const auto frame = port.Receive()) Hear(name, *frame);
    }
    if (polled[0].revents != 0 && !ReadLines()) return true;
    if (!lanes_.empty() && BootNs() >= dueNs_) Send();
  }
}

bool Session::ReadLines() {
  char part[4096];
  const ssize_t bytes = recv(agent_.get(), part, sizeof part, MSG_DONTWAIT);
  if (bytes <= 0) return false;
  received_.append(part, bytes);
  for (size_t end = 0; (end = received_.find('\n')) != std::string::npos; received_.erase(0, end + 1)) {
    if (!Take(received_.substr(0, end))) return false;
  }
  return received_.size() <= kMaxLineBytes;
}

bool Session::Take(const std::string& line) {
  std::istringstream words(line);
  std::string word;
  if (own_.version == 0) {
    if (!(words >> own_.nodeId >> word >> std::hex >> key_.low >> key_.high) || word.size() > kClusterBytes) return false;
    own_.version = htonl(kVersion);
    own_.nodeId = htonl(own_.nodeId);
    word.copy(own_.cluster, kClusterBytes);
    return true;
  }
  words >> word;
  return word == "lanes" && TakeLanes(words);
}

bool Session::TakeLanes(std::istream& words) {
  lanes_.clear();
  std::map<std::string, Port> ports;
  for (Lane lane{}; words >> lane.bridge;) {
    uint64_t address = 0;
    words >> lane.vlan >> lane.port >> std::hex >> address >> std::dec;
    if (!(words >> lane.sentTag >> lane.heardTags[0] >> lane.heardTags[1])) return false;
    // No interface has a longer name.
    if (lane.bridge.size() >= IFNAMSIZ || lane.port.size() >= IFNAMSIZ) continue;
    for (size_t i = 0; i < ETH_ALEN; i++) lane.source[i] = address >> 8 * (ETH_ALEN - 1 - i);
    lanes_.push_back(lane);
    ports.try_emplace(lane.port, std::move(ports_[lane.port]));
  }
  ports_ = std::move(ports);
  dueNs_ = 0;
  return true;
}

Beacon Session::BeaconFor(const Lane& lane) const {
  Beacon beacon = own_;
  lane.bridge.copy(beacon.bridge, IFNAMSIZ);
  beacon.vlan = htonl(lane.vlan);
  return beacon;
}

uint64_t Session::SignatureOf(const Beacon& beacon) const {
  return htole64(SipHash(key_, &beacon, offsetof(Beacon, signature)));
}

void Session::Send() {
  size_t nodes = kBeaconsPerInterval;
  for (const auto& [network, counts] : heard_) nodes = std::max(nodes, counts.size() + 1);
  heard_.clear();
  sequence_++;
  for (auto& [name, port] : ports_) port.Attach(name);
  for (const Lane& lane : lanes_) {
    Beacon beacon = BeaconFor(lane);
    beacon.sequence = htonl(sequence_);
    beacon.signature = SignatureOf(beacon);
    ports_[lane.port].Send(beacon, lane.source, lane.sentTag);
  }
  dueNs_ = BootNs() + kIntervalNs * nodes / kBeaconsPerInterval;
}

void Session::Hear(const std::string& port, const Frame& frame) {
  for (const Lane& lane : lanes_) {
    const bool isOnLane = lane.port == port && (frame.tag == lane.heardTags[0] || frame.tag == lane.heardTags[1]);
    if (!isOnLane || !IsFresh(lane, frame)) continue;
    const std::string network = lane.bridge + ' ' + std::to_string(lane.vlan);
    const uint32_t nodeId = ntohl(frame.beacon.nodeId);
    std::map<uint32_t, int>& counts = heard_[network];
    // The beacons of two nodes are not synchronised, so two from the other node may arrive between two from this one.
    if (counts.size() >= kMaxNodes || ++counts[nodeId] > 2) continue;
    Report(network + ' ' + std::to_string(nodeId) + ' ' + std::to_string(BootNs() / kNsPerMs));
  }
}

bool Session::IsFresh(const Lane& lane, const Frame& frame) {
  const Beacon& beacon = frame.beacon;
  Beacon expected = BeaconFor(lane);
  expected.nodeId = beacon.nodeId;
  if (frame.bytes < sizeof beacon || beacon.nodeId == own_.nodeId) return false;
  if (std::memcmp(&beacon, &expected, offsetof(Beacon, sequence)) != 0) return false;
  if (beacon.signature != SignatureOf(beacon)) return false;

  if (sequences_.size() >= kMaxSequences) sequences_.clear();
  const uint32_t sequence = ntohl(beacon.sequence);
  // The first beacon of a session may be of any age, so it does not count.
  uint32_t& last = sequences_.try_emplace({lane.bridge, lane.vlan, beacon.nodeId, beacon.session}, sequence).first->second;
  // Without a secret, a forged beacon with a high number would make all real ones look old.
  const bool hasSecret = (key_.low | key_.high) != 0;
  if (hasSecret ? sequence <= last : sequence == last) return false;
  last = sequence;
  return true;
}

void Session::Report(const std::string& line) {
  // A short line is sent whole or not at all.
  send(agent_.get(), (line + '\n').data(), line.size() + 1, MSG_NOSIGNAL | MSG_DONTWAIT);
}

}  // namespace holdfast::beacon
