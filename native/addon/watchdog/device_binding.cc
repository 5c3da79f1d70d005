#include "device_binding.h"

#include <errno.h>

#include <memory>
#include <string>

#include "../../common/clock.h"
#include "device_info.h"
#include "emulated_device.h"
#include "kernel_device.h"

namespace holdfast {
namespace {

double MsFromNs(int64_t ns) { return static_cast<double>(ns) / kNsPerMs; }

// new Device(emulated, path). Each call blocks until the driver has answered. The caller has to keep a reference while
// the device is open: the garbage collector would close it without magic close, and that pets it.
class DeviceHandle : public Napi::ObjectWrap<DeviceHandle> {
 public:
  static Napi::Function Define(Napi::Env env) {
    return DefineClass(
        env, "Device",
        {InstanceMethod<&DeviceHandle::Open>("open"), InstanceMethod<&DeviceHandle::Describe>("describe"),
         InstanceMethod<&DeviceHandle::SetTimeout>("setTimeout"), InstanceMethod<&DeviceHandle::Start>("start"),
         InstanceMethod<&DeviceHandle::Pet>("pet"), InstanceMethod<&DeviceHandle::Disarm>("disarm")});
  }

  explicit DeviceHandle(const Napi::CallbackInfo& info) : Napi::ObjectWrap<DeviceHandle>(info) {
    const std::string path = info[1].ToString().Utf8Value();
    if (info[0].ToBoolean()) {
      device_ = std::make_unique<EmulatedDevice>(path.c_str());
    } else {
      device_ = std::make_unique<KernelDevice>(path.c_str());
    }
  }

 private:
  // open(): errno. Neither pets the device nor sets its timeout.
  Napi::Value Open(const Napi::CallbackInfo& info) {
    return Napi::Number::New(info.Env(), device_->IsOpen() ? 0 : device_->Open());
  }

  // describe(): the state of the device, or an errno
  Napi::Value Describe(const Napi::CallbackInfo& info) {
    if (!device_->IsOpen()) return Napi::Number::New(info.Env(), EBADF);
    DeviceInfo state{};
    if (const int error = device_->Describe(&state)) return Napi::Number::New(info.Env(), error);
    return InfoToJs(info.Env(), state);
  }

  // setTimeout(seconds): { error, timeoutS }, with the timeout that the driver has set
  Napi::Value SetTimeout(const Napi::CallbackInfo& info) {
    int32_t seconds = info[0].ToNumber().Int32Value();
    const int error = device_->IsOpen() ? device_->SetTimeout(&seconds) : EBADF;
    Napi::Object out = Napi::Object::New(info.Env());
    out["error"] = Napi::Number::New(info.Env(), error);
    out["timeoutS"] = Napi::Number::New(info.Env(), seconds);
    return out;
  }

  // start(), pet(): { error, startMs, endMs }, with CLOCK_BOOTTIME before and after the pet
  Napi::Value Start(const Napi::CallbackInfo& info) { return Timed(info.Env(), &WatchdogDevice::Start); }
  Napi::Value Pet(const Napi::CallbackInfo& info) { return Timed(info.Env(), &WatchdogDevice::Pet); }

  Napi::Value Timed(Napi::Env env, int (WatchdogDevice::*operation)()) {
    const int64_t start = BootNs();
    const int error = device_->IsOpen() ? (device_.get()->*operation)() : EBADF;
    const int64_t end = BootNs();
    Napi::Object out = Napi::Object::New(env);
    out["error"] = Napi::Number::New(env, error);
    out["startMs"] = Napi::Number::New(env, MsFromNs(start));
    out["endMs"] = Napi::Number::New(env, MsFromNs(end));
    return out;
  }

  // disarm(): errno. Closes the device with a magic close. It may keep counting regardless.
  Napi::Value Disarm(const Napi::CallbackInfo& info) {
    return Napi::Number::New(info.Env(), device_->IsOpen() ? device_->Disarm() : EBADF);
  }

  std::unique_ptr<WatchdogDevice> device_;
};

}  // namespace

void InitDevice(Napi::Env env, Napi::Object exports) { exports["Device"] = DeviceHandle::Define(env); }

}  // namespace holdfast
