// Exports what Node lacks: CLOCK_BOOTTIME, the peer credentials of a socket, and datagrams to systemd.
#pragma once

#include <napi.h>

namespace holdfast {

void InitSystem(Napi::Env env, Napi::Object exports);

}  // namespace holdfast
