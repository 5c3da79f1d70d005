// A kernel watchdog, /dev/watchdog*. To reset the node, it uses sysrq, and reboot(2) or systemd as a last resort.
#pragma once

#include <sys/types.h>

#include "descriptor_store.h"
#include "watchdog_device.h"

namespace holdfast {

class KernelDevice : public WatchdogDevice {
 public:
  // `storeName` names its descriptor in systemd's store. No two devices of a process may share one.
  explicit KernelDevice(const char* path, const char* storeName = "watchdog");
  ~KernelDevice() override;
  KernelDevice(const KernelDevice&) = delete;
  KernelDevice& operator=(const KernelDevice&) = delete;

  int Open() override;
  int Reopen() override;
  bool IsOpen() const override { return fd_ >= 0; }
  int Describe(DeviceInfo* info) override;
  int SetTimeout(int32_t* seconds) override;
  int Start() override;
  int Pet() override;
  int Disarm() override;
  int RequestReset(const char* reason, bool isLast) override;

 private:
  int Verify();

  // While the agent is restarted, systemd keeps the device open. So no other program can take it, and the exit of the
  // old agent does not close it, which would pet it.
  DescriptorStore store_;
  char path_[kPathBytes];
  int fd_ = -1;
  int sysrq_ = -1;
  // True once the path has proved to be a watchdog. Until then this object never resets the node.
  bool verified_ = false;
  dev_t rdev_ = 0;
  uint32_t bootStatus_ = 0;
};

}  // namespace holdfast
