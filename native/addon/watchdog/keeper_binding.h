// Exports the class Keeper to JavaScript. src/host/os/native.ts describes it.
#pragma once

#include <napi.h>

namespace holdfast {

void InitKeeper(Napi::Env env, Napi::Object exports);

}  // namespace holdfast
