// The watchdog of a lab, reached through a socket. It resets only the lab's simulated node.
#pragma once

#include "../../common/emulator_client.h"
#include "watchdog_device.h"

namespace holdfast {

class EmulatedDevice : public WatchdogDevice {
 public:
  explicit EmulatedDevice(const char* socket);

  int Open() override;
  int Reopen() override;
  bool IsOpen() const override { return open_; }
  int Describe(DeviceInfo* info) override;
  int SetTimeout(int32_t* seconds) override;
  int Start() override;
  int Pet() override;
  int Disarm() override;
  int RequestReset(const char* reason, bool isLast) override;

 private:
  char socket_[kPathBytes];
  EmulatorClient client_;
  bool open_ = false;
  uint32_t bootStatus_ = 0;
};

}  // namespace holdfast
