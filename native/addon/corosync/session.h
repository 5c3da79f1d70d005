// One session with corosync, from joining the group to the first error. It runs on the corosync thread.
#pragma once

#include <poll.h>

#include <array>
#include <optional>
#include <string>

#include "channel.h"
#include "configuration.h"
#include "cpg.h"
#include "quorum.h"

namespace holdfast {

struct SessionOptions {
  std::string group;
  size_t maxMessageBytes;
  // If JavaScript leaves events unread for longer than this, it is stuck, and the session leaves the group.
  Milliseconds stallLimit;
};

class Session {
 public:
  Session(Channel& channel, const SessionOptions& options);

  // Connects to all four services and joins the group. On success the configuration is queued for JavaScript.
  Status Open();
  // Runs until an error occurs, JavaScript is stuck (see Stalled), or the channel is closing and all messages are sent.
  Status Serve();
  bool Stalled() const { return stalled_; }

 private:
  Status Wait();
  int TimeoutMs() const;
  Status DispatchReady();
  Status RefreshConfiguration();
  Status PollDevice();
  Status SendQueued();
  bool JavaScriptStuck() const;
  bool ReadyToLeave();

  Channel& channel_;
  const SessionOptions& options_;
  ConfigurationConnection configurationConnection_;
  QuorumConnection quorum_;
  CpgConnection cpg_;
  ConfigurationEvent configuration_;
  // In the order of the enum Polled.
  std::array<pollfd, 5> polled_ = {};
  std::optional<Clock::time_point> refreshAt_;
  // When to poll the quorum device's vote next. Votequorum reports a change of that vote only if it changes the quorum.
  std::optional<Clock::time_point> pollDeviceAt_;
  // The next message. It waits here while corosync is busy.
  std::optional<Bytes> next_;
  std::optional<Clock::time_point> retryAt_;
  Milliseconds backOff_;
  uint64_t tryAgains_ = 0;
  std::optional<Clock::time_point> leaveBy_;
  bool stalled_ = false;
};

}  // namespace holdfast
