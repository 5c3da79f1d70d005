// The emulated watchdog: the behaviour of a driver and its chip. It has no clock of its own; each call passes the time.
#pragma once

#include <cstdint>
#include <string>

#include "protocol.h"

namespace holdfast::emulator {

struct DeviceOptions {
  std::string identity = "Holdfast emulated watchdog";
  int timeoutS = 60;
  int minTimeoutS = 1;
  int maxTimeoutS = 65535;
  int timeoutStepS = 1;       // SETTIMEOUT rounds up to a multiple
  int kappa = 1;              // expires kappa * timeout after the last pet
  bool armedOnWrite = false;  // starts on the first write, not on open, like ipmi_watchdog
  bool nowayout = false;
  bool magicClose = true;  // false: every close stops it, as with a driver without WDIOF_MAGICCLOSE
};

enum class Closing { kStopped, kMagic, kPetted, kIdle };

class Device {
 public:
  explicit Device(const DeviceOptions& options) : options_(options), timeoutS_(options.timeoutS) {}

  // Each of these system calls returns 0 or an errno, except Close.
  int Open(int64_t nowNs);
  int Keepalive(int64_t nowNs);
  int Write(char byte, int64_t nowNs);
  int SetTimeout(int seconds, int64_t nowNs);
  Closing Close(int64_t nowNs);

  // Time of the expiry in CLOCK_BOOTTIME nanoseconds; 0 while not counting.
  int64_t ExpiryNs() const { return active_ ? expiryNs_ : 0; }
  // Restarts the counter after the expiry, as a chip does if the node was not reset.
  void Expire(int64_t nowNs);
  // Sets the state after a reset or a power failure: idle, closed, with the initial timeout.
  void PowerCycle(bool byExpiry);

  bool IsOpen() const { return open_; }
  bool IsActive() const { return active_; }
  State Describe(int64_t nowNs) const;

 private:
  void Start(int64_t nowNs);
  void Pet(int64_t nowNs);

  DeviceOptions options_;
  int timeoutS_;
  bool open_ = false;
  bool active_ = false;
  bool allowStop_ = false;
  int64_t expiryNs_ = 0;
  int64_t lastPetNs_ = 0;
  uint32_t bootStatus_ = 0;
  uint32_t opens_ = 0;
};

}  // namespace holdfast::emulator
