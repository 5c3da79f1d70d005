// A connection to the emulator. Each request waits at most half a second for its reply. Allocates no memory.
#pragma once

#include <cstdint>

#include "../emulator/protocol.h"

namespace holdfast {

class EmulatorClient {
 public:
  EmulatorClient() = default;
  ~EmulatorClient() { Close(); }
  EmulatorClient(const EmulatorClient&) = delete;
  EmulatorClient& operator=(const EmulatorClient&) = delete;

  // Both return 0 or an errno, ETIMEDOUT if the emulator does not answer.
  int Connect(const char* path);
  int Ask(emulator::Verb verb, int32_t value = 0, const char* text = "");
  void Close();

  bool IsConnected() const { return fd_ >= 0; }
  // The state in the last reply.
  const emulator::State& state() const { return state_; }

 private:
  int fd_ = -1;
  uint32_t sequence_ = 0;
  emulator::State state_{};
};

}  // namespace holdfast
