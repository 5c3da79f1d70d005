// Exports the class Device to JavaScript: a watchdog without a keeper, for validations.
#pragma once

#include <napi.h>

namespace holdfast {

void InitDevice(Napi::Env env, Napi::Object exports);

}  // namespace holdfast
