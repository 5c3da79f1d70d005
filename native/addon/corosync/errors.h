// Names for corosync's errors, and the outcome of a call to it.
#pragma once

#include <corosync/corotypes.h>

#include <string>

namespace holdfast {

// Returns the name of the constant, or `CS_ERR_<number>` for an unknown error.
std::string CorosyncErrorName(cs_error_t error);

// Success, or an error and the call that failed.
struct Status {
  cs_error_t error = CS_OK;
  std::string what;

  bool Ok() const { return error == CS_OK; }
  std::string Reason() const { return what + ": " + CorosyncErrorName(error); }
};

inline Status StatusOf(const char* call, cs_error_t error) { return error == CS_OK ? Status{} : Status{error, call}; }

}  // namespace holdfast
