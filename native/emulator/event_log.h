// The emulator's log, with one line of JSON for each event. Each line has its CLOCK_BOOTTIME and is written at once.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "../common/clock.h"

namespace holdfast::emulator {

// Returns a JSON string. Characters that are not printable ASCII become `?`.
std::string JsonString(std::string_view text);

class EventLog {
 public:
  EventLog() = default;
  ~EventLog();
  EventLog(const EventLog&) = delete;
  EventLog& operator=(const EventLog&) = delete;

  // 0 or an errno.
  int Open(const std::string& path);
  // `fields` holds further members of the JSON object, for example `"pid":7`.
  void Write(std::string_view event, std::string_view fields = {}, int64_t atNs = BootNs()) const;

 private:
  int fd_ = -1;
};

}  // namespace holdfast::emulator
