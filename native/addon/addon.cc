// Exports everything that JavaScript can call.
#include <napi.h>

#include "corosync/corosync.h"
#include "watchdog/device_binding.h"
#include "watchdog/emulator_query.h"
#include "watchdog/keeper_binding.h"
#include "spawn.h"
#include "system.h"

static Napi::Object Init(Napi::Env env, Napi::Object exports) {
  holdfast::InitSystem(env, exports);
  holdfast::InitSpawn(env, exports);
  holdfast::InitKeeper(env, exports);
  holdfast::InitDevice(env, exports);
  holdfast::InitEmulatorQuery(env, exports);
  holdfast::InitCorosync(env, exports);
  return exports;
}

NODE_API_MODULE(NODE_GYP_MODULE_NAME, Init)
