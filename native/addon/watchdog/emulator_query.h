// Exports the function queryEmulator to JavaScript. It reads the state of an emulator without opening its device.
#pragma once

#include <napi.h>

namespace holdfast {

void InitEmulatorQuery(Napi::Env env, Napi::Object exports);

}  // namespace holdfast
