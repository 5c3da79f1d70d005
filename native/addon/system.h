// Exports what Node lacks: CLOCK_BOOTTIME, the credentials of the process at the other end of a socket, and datagrams to
// systemd.
#pragma once

#include <napi.h>

namespace holdfast {

void InitSystem(Napi::Env env, Napi::Object exports);

}  // namespace holdfast
