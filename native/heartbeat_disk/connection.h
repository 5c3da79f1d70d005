// The connection to the agent, a stream of frames in both directions: the length of the rest, its kind, its content.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "../common/descriptor.h"

namespace holdfast::pulse_disk {

// src/host/heartbeat-disk/client.ts has the other end. Numbers are 4 bytes, little endian.
enum class Kind : uint8_t {
  // From the agent:
  kDisk = 1,  // own slot, number of slots to read, the cluster, a zero byte, the path
  kPulse,     // the new content of this node's slot
  // To the agent:
  kSlot,     // its number, its content
  kRound,    // microseconds that reading and writing have taken, 0 if nothing was written; the id of the disk
  kProblem,  // see problems.h
};

struct Frame {
  Kind kind;
  std::string content;
};

std::string Encode(uint32_t number);
uint32_t Decode(const std::string& content, size_t at);

class Connection {
 public:
  Connection() = default;
  explicit Connection(Descriptor socket) : socket_(std::move(socket)) {}

  int fd() const { return socket_.get(); }
  bool IsOpen() const { return socket_.IsOpen(); }

  // Returns the frames that have arrived, without blocking. Closes the connection at end of file.
  std::vector<Frame> Receive();
  // Closes the connection if it fails, or if another agent connects to `listener` while this one does not read.
  void Send(Kind kind, const std::string& content, int listener);

 private:
  Descriptor socket_;
  std::string received_;
};

}  // namespace holdfast::pulse_disk
