// Starts programs without copying the agent's address space.
#pragma once

#include <napi.h>

namespace holdfast {

void InitSpawn(Napi::Env env, Napi::Object exports);

}  // namespace holdfast
