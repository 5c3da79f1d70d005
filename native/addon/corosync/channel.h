// The state that the JavaScript thread and the corosync thread share: a queue in each direction, the current session,
// and a callback that wakes JavaScript. One mutex protects it. It is held for a few instructions only, never during a
// call to corosync, which may hang.
#pragma once

#include <node_api.h>

#include <chrono>
#include <cstdint>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "../bounded_queue.h"
#include "events.h"

namespace holdfast {

using Clock = std::chrono::steady_clock;
using Milliseconds = std::chrono::milliseconds;

enum class SendResult { kSent, kFull, kDisconnected };

struct ChannelStats {
  size_t outboundMessages;
  size_t inFlightMessages;
  size_t inboundEvents;
  uint64_t tryAgains;
};

// A message for corosync, with the time when JavaScript sent it.
struct Outbound {
  Bytes data;
  std::chrono::steady_clock::time_point at;
};

class Channel {
 public:
  Channel(QueueLimit outbound, QueueLimit inbound);
  ~Channel();
  Channel(const Channel&) = delete;
  Channel& operator=(const Channel&) = delete;
  // An eventfd that wakes the corosync thread; -1 if it could not be created.
  int WakeFd() const { return wakeFd_; }

  // --- Called by the JavaScript thread ---
  void SetBell(napi_threadsafe_function bell);
  // Removes the callback and returns it. The corosync thread does not use it after that.
  napi_threadsafe_function TakeBell();
  SendResult Send(const uint8_t* data, size_t size);
  // Returns the oldest events, all of one session. The callback is called again only after this has returned an empty
  // list.
  std::vector<Event> Drain(size_t maxEvents, size_t maxBytes);
  // Asks the thread to send the queued messages, leave the group and exit.
  void Close();
  ChannelStats Stats() const;

  // --- Called by the corosync thread ---
  bool Closing() const;
  void BeginSession();
  // Drops the messages that were not sent, and with `forgetInbound` also the events that JavaScript has not fetched.
  void EndSession(bool forgetInbound);
  // Queues an event for JavaScript. While closing, all events except ClosedEvent are dropped.
  void Publish(Event event);
  bool InboundHasRoom();
  // Returns whether JavaScript has fetched everything. If not, its next fetch wakes the thread.
  bool InboundFetched();
  // Returns how long events have been waiting without JavaScript fetching any; nullopt if no event is waiting.
  std::optional<Milliseconds> Unattended() const;
  std::optional<Bytes> NextOutbound();
  void ClearWake();
  void SetSending(size_t inFlightMessages, uint64_t tryAgains);

 private:
  struct Tagged {
    Event event;
    uint64_t session;
  };
  void Wake();

  const int wakeFd_;
  mutable std::mutex mutex_;
  napi_threadsafe_function bell_ = nullptr;
  bool bellRung_ = false;
  bool closing_ = false;
  bool wakeOnDrain_ = false;
  // The current session, or 0 while not connected. JavaScript may send only after it has fetched an event of that
  // session.
  uint64_t session_ = 0;
  uint64_t seenSession_ = 0;
  uint64_t sessions_ = 0;
  BoundedQueue<Outbound> outbound_;
  BoundedQueue<Tagged> inbound_;
  Clock::time_point attended_;
  size_t inFlightMessages_ = 0;
  uint64_t tryAgains_ = 0;
};

}  // namespace holdfast
