// The interface of a watchdog. It can also reset the node at once. KernelDevice and EmulatedDevice implement it. An
// open device is used by one thread only.
#pragma once

#include <cstdint>

namespace holdfast {

constexpr int kPathBytes = 256;
constexpr int kIdentityBytes = 33;  // struct watchdog_info has 32

// The state of an open device. Values that a driver does not report are 0.
struct DeviceInfo {
  char identity[kIdentityBytes];
  uint32_t firmware;
  uint32_t options;     // WDIOF_*, which are wrong for some drivers
  uint32_t status;      // WDIOC_GETSTATUS
  uint32_t bootStatus;  // from the time when the device was opened
  int32_t timeoutS;
  int32_t pretimeoutS;
  int32_t timeLeftS;
};

// All functions return 0 or an errno. They allocate no memory and take no lock, because the keeper calls them.
class WatchdogDevice {
 public:
  virtual ~WatchdogDevice() = default;

  // Opens the device without petting it or setting its timeout. Returns ENOTTY if it is not a watchdog.
  virtual int Open() = 0;
  // Reopens the device after its descriptor has failed: the driver may have been unbound and rebound, and the old
  // descriptor then never works again. Returns EBUSY and keeps the descriptor if that still belongs to the device.
  virtual int Reopen() = 0;
  virtual bool IsOpen() const = 0;
  virtual int Describe(DeviceInfo* info) = 0;
  // Sets the timeout, which also pets. Then *seconds is the timeout that the driver has really set.
  virtual int SetTimeout(int32_t* seconds) = 0;
  // Pets for the first time, by a write, because some drivers only start then.
  virtual int Start() = 0;
  virtual int Pet() = 0;
  // Closes the device with a magic close. With nowayout it keeps counting regardless. If this fails, the device stays
  // open, and the exit of the process does not stop it.
  virtual int Disarm() = 0;
  // Resets the node at once. Returns only if that failed or has not taken effect yet. `isLast` permits methods that
  // stop the watchdog first. The keeper uses them only when the watchdog will not reset the node.
  virtual int RequestReset(const char* reason, bool isLast) = 0;
};

}  // namespace holdfast
