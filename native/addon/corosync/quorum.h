// A connection to corosync's quorum service, model v1, which reports the id of the ring.
#pragma once

#include <corosync/quorum.h>

#include <optional>
#include <utility>
#include <vector>

#include "errors.h"
#include "events.h"

namespace holdfast {

// Corosync reports separately whether a ring is quorate and who its members are. This class emits a QuorumEvent when
// both are known for the same ring, and again whenever one of them changes.
class QuorumConnection {
 public:
  explicit QuorumConnection(EventSink sink) : sink_(std::move(sink)) {}
  ~QuorumConnection();
  QuorumConnection(const QuorumConnection&) = delete;
  QuorumConnection& operator=(const QuorumConnection&) = delete;

  Status Connect();
  int Fd() const { return fd_; }
  // Handles one event. Returns CS_ERR_TRY_AGAIN if there is none.
  Status DispatchOne();

 private:
  static QuorumConnection* Of(quorum_handle_t handle);
  static void OnQuorum(quorum_handle_t handle, uint32_t quorate, quorum_ring_id ring, uint32_t memberCount,
                       const uint32_t* members);
  static void OnNodes(quorum_handle_t handle, quorum_ring_id ring, uint32_t memberCount, const uint32_t* members,
                      uint32_t joinedCount, const uint32_t* joined, uint32_t leftCount, const uint32_t* left);
  void EmitIfChanged();

  const EventSink sink_;
  quorum_handle_t handle_ = 0;
  bool connected_ = false;
  int fd_ = -1;
  std::optional<std::pair<RingId, bool>> quorate_;
  std::optional<RingEvent> nodes_;
  std::optional<QuorumEvent> last_;
};

}  // namespace holdfast
