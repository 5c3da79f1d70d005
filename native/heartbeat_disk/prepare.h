// Prepares a device, a file, or a new file in a directory as a heartbeat disk. It never overwrites data.
#pragma once

#include <string>

namespace holdfast::pulse_disk {

// Returns `prepared`, `ready` if it was prepared for this cluster before, or a problem.
std::string Prepare(const std::string& path, const std::string& cluster);

// Returns `ready` or a problem, and writes nothing.
std::string Inspect(const std::string& path, const std::string& cluster);

}  // namespace holdfast::pulse_disk
