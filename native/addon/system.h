// Exports what Node lacks: CLOCK_BOOTTIME, the peer credentials of a socket, datagrams to systemd, and malloc_trim.
#pragma once

#include <napi.h>

namespace holdfast {

void InitSystem(Napi::Env env, Napi::Object exports);

}  // namespace holdfast
