#include "kernel_device.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/watchdog.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/reboot.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <cstdio>
#include <cstring>

namespace holdfast {
namespace {

constexpr unsigned kMiscMajor = 10;
constexpr unsigned kWatchdogMinor = 130;

// The device number 10:130 is reserved for /dev/watchdog. All other watchdogs belong to the class `watchdog` in sysfs.
bool IsWatchdog(const struct stat& file) {
  if (!S_ISCHR(file.st_mode)) return false;
  if (file.st_rdev == makedev(kMiscMajor, kWatchdogMinor)) return true;
  char link[64];
  char target[kPathBytes];
  std::snprintf(link, sizeof link, "/sys/dev/char/%u:%u/subsystem", major(file.st_rdev), minor(file.st_rdev));
  const ssize_t size = readlink(link, target, sizeof target - 1);
  if (size <= 0) return false;
  target[size] = '\0';
  const char* slash = std::strrchr(target, '/');
  return slash != nullptr && std::strcmp(slash, "/watchdog") == 0;
}

int Errno(int result) { return result < 0 ? errno : 0; }

// In the sandbox of holdfast.service, /proc/sysrq-trigger is read-only. The service mounts it at the second path, where
// it can be written.
int OpenSysrq() {
  const int fd = open("/proc/sysrq-trigger", O_WRONLY | O_CLOEXEC);
  return fd >= 0 ? fd : open("/run/holdfast/sysrq-trigger", O_WRONLY | O_CLOEXEC);
}

}  // namespace

// Checks the path now, so that a reset works even if the device is gone by then.
KernelDevice::KernelDevice(const char* path, const char* storeName) : store_(storeName) {
  std::snprintf(path_, sizeof path_, "%s", path);
  Verify();
}

KernelDevice::~KernelDevice() {
  if (fd_ >= 0) close(fd_);
  if (sysrq_ >= 0) close(sysrq_);
}

int KernelDevice::Verify() {
  struct stat file {};
  if (stat(path_, &file) != 0) return errno;
  verified_ = IsWatchdog(file);
  rdev_ = file.st_rdev;
  return verified_ ? 0 : ENOTTY;
}

int KernelDevice::Open() {
  if (const int error = Verify()) return error;
  struct stat file {};
  int fd = store_.Take();
  const bool isKept = fd >= 0 && fstat(fd, &file) == 0 && file.st_rdev == rdev_;
  if (!isKept) {
    if (fd >= 0) {
      // systemd has kept another device, because the configuration has changed. It is closed before the new one is
      // opened, since both may be the same watchdog under two names. Closing it does not stop it.
      store_.Drop();
      close(fd);
    }
    fd = open(path_, O_RDWR | O_CLOEXEC | O_NOCTTY);
  }
  if (fd < 0) return errno;
  watchdog_info support{};
  // The path may lead to another file by now. Every watchdog driver supports GETSUPPORT.
  if (fstat(fd, &file) != 0 || file.st_rdev != rdev_ || ioctl(fd, WDIOC_GETSUPPORT, &support) != 0) {
    close(fd);
    verified_ = false;
    return ENOTTY;
  }
  int status = 0;
  bootStatus_ = ioctl(fd, WDIOC_GETBOOTSTATUS, &status) == 0 ? static_cast<uint32_t>(status) : 0;
  fd_ = fd;
  if (!isKept) store_.Keep(fd_);
  // Opened in advance, so that the reset does not depend on a file system.
  if (sysrq_ < 0) sysrq_ = OpenSysrq();
  return 0;
}

int KernelDevice::Reopen() {
  const int old = fd_;
  // Otherwise systemd would keep the old descriptor beside the new one.
  store_.Drop();
  const int error = Open();
  // A watchdog was open, so this object may reset the node, whatever the path leads to now.
  verified_ = true;
  if (error == EBUSY) {
    store_.Keep(old);
    return error;
  }
  close(old);
  if (error != 0) fd_ = -1;
  return error;
}

int KernelDevice::Describe(DeviceInfo* info) {
  watchdog_info support{};
  if (ioctl(fd_, WDIOC_GETSUPPORT, &support) != 0) return errno;
  *info = {};
  std::memcpy(info->identity, support.identity, sizeof support.identity);
  info->firmware = support.firmware_version;
  info->options = support.options;
  info->bootStatus = bootStatus_;
  int value = 0;
  if (ioctl(fd_, WDIOC_GETSTATUS, &value) == 0) info->status = static_cast<uint32_t>(value);
  // A driver refuses what it does not support. The value then remains 0.
  if (ioctl(fd_, WDIOC_GETTIMEOUT, &value) == 0) info->timeoutS = value;
  if (ioctl(fd_, WDIOC_GETPRETIMEOUT, &value) == 0) info->pretimeoutS = value;
  if (ioctl(fd_, WDIOC_GETTIMELEFT, &value) == 0) info->timeLeftS = value;
  return 0;
}

int KernelDevice::SetTimeout(int32_t* seconds) {
  // A pretimeout may cause a panic. With kernel.panic=0, softdog never resets a node after a panic.
  int pretimeout = 0;
  if (ioctl(fd_, WDIOC_GETPRETIMEOUT, &pretimeout) == 0 && pretimeout != 0) {
    pretimeout = 0;
    if (ioctl(fd_, WDIOC_SETPRETIMEOUT, &pretimeout) != 0) return errno;
  }
  // The ioctl returns the timeout that was set, but GETTIMEOUT is more reliable if the driver supports it.
  int value = *seconds;
  if (ioctl(fd_, WDIOC_SETTIMEOUT, &value) != 0) return errno;
  int readBack = 0;
  *seconds = ioctl(fd_, WDIOC_GETTIMEOUT, &readBack) == 0 ? readBack : value;
  return 0;
}

int KernelDevice::Start() { return Errno(static_cast<int>(write(fd_, "", 1))); }

int KernelDevice::Pet() {
  if (ioctl(fd_, WDIOC_KEEPALIVE, 0) == 0) return 0;
  // A driver without WDIOF_KEEPALIVEPING refuses the ioctl, but every driver accepts a write.
  return errno == EOPNOTSUPP || errno == ENOTTY ? Start() : errno;
}

int KernelDevice::Disarm() {
  // The device stops when the last descriptor is closed, and systemd may be too busy to close its own now.
  if (const int error = store_.Drop()) {
    store_.Keep(fd_);
    return error;
  }
  if (write(fd_, "V", 1) != 1) {
    const int error = errno;
    // The driver may have registered the V although the write failed. It would then stop the watchdog when this process
    // dies. Any other byte cancels the V.
    Start();
    store_.Keep(fd_);
    return error;
  }
  close(fd_);
  fd_ = -1;
  return 0;
}

int KernelDevice::RequestReset(const char*, bool isLast) {
  if (!verified_) return ENOTTY;
  if (sysrq_ < 0) sysrq_ = OpenSysrq();
  // If this write returns, the node was not reset, even if the write reports success: another file may be mounted over
  // sysrq-trigger.
  const int written = sysrq_ >= 0 ? Errno(static_cast<int>(write(sysrq_, "b", 1))) : EACCES;
  const int sysrq = written != 0 ? written : EPERM;
  // reboot(2) first stops softdog and iTCO (stop_on_reboot). It may then hang in the shutdown function of some driver
  // while processes keep running.
  if (!isLast) return sysrq;
  if (reboot(RB_AUTOBOOT) == 0) return 0;
  // The sandbox forbids reboot(2), but systemd reboots the node when it gets this signal (systemd(1)). Without systemd,
  // PID 1 ignores it.
  return kill(1, SIGRTMIN + 15) == 0 ? 0 : sysrq;
}

}  // namespace holdfast
