// Serves one agent at a time. It has one thread, which may hang with the disk. Then the agent gets no answer.
#pragma once

#include <optional>
#include <string>

#include "connection.h"
#include "disk.h"

namespace holdfast::pulse_disk {

class Server {
 public:
  // `endsWhenIdle`: `Run` returns when the agent has disconnected. systemd then listens, and restarts this program in
  // the version that is installed by then.
  Server(Descriptor listener, bool endsWhenIdle) : listener_(std::move(listener)), endsWhenIdle_(endsWhenIdle) {}
  void Run();

 private:
  // Waits until a round is due, a pulse has come, or the agent has changed.
  void Wait();
  // A new agent replaces the old one, which may hang. Returns false if there is none.
  bool Accept();
  void Take(const Frame& frame);
  // Reads all slots, reports the changed ones to the agent, and writes the newest pulse.
  void Round();
  void ReportChanges();
  void Send(Kind kind, const std::string& content) { agent_.Send(kind, content, listener_.get()); }

  Descriptor listener_;
  bool endsWhenIdle_;
  Connection agent_;
  std::optional<Disk> disk_;
  std::optional<Blocks> reported_;    // the slots as the agent knows them
  std::optional<std::string> pulse_;  // not written yet
  int64_t dueNs_ = 0;
};

}  // namespace holdfast::pulse_disk
