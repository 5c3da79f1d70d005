// Exports the class CorosyncLink to JavaScript. src/host/os/native.ts describes it.
#pragma once

#include <napi.h>

namespace holdfast {

void InitCorosync(Napi::Env env, Napi::Object exports);

}  // namespace holdfast
