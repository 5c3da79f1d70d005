// A connection to corosync's service for closed process groups (CPG), which delivers messages and membership. Every
// call hangs while corosync is stopped by SIGSTOP (measured), so only the corosync thread may use it.
#pragma once

#include <corosync/cpg.h>

#include <cstddef>
#include <deque>
#include <string>
#include <vector>

#include "errors.h"
#include "events.h"

namespace holdfast {

// Limits for the messages of this process that corosync has accepted but not delivered back. If a stopped corosync has
// accepted 278 small messages, the next call spins on the CPU inside libqb (measured).
constexpr size_t kInFlightMessages = 150;
constexpr size_t kInFlightBytes = 4 * 1024 * 1024;

class CpgConnection {
 public:
  CpgConnection(EventSink sink, size_t maxMessageBytes) : sink_(std::move(sink)), maxMessageBytes_(maxMessageBytes) {}
  ~CpgConnection();
  CpgConnection(const CpgConnection&) = delete;
  CpgConnection& operator=(const CpgConnection&) = delete;

  Status Connect();
  Status Join(const std::string& group);
  int Fd() const { return fd_; }

  // Handles one event. Returns CS_ERR_TRY_AGAIN if there is none.
  Status DispatchOne();

  // Returns whether this process is a member of the group and may send `bytes` more within the limits.
  bool MaySend(size_t bytes) const;
  // Returns CS_ERR_TRY_AGAIN if corosync is busy. Then nothing was sent.
  Status Multicast(const Bytes& data);
  size_t InFlightMessages() const { return inFlight_.size(); }

 private:
  static CpgConnection* Of(cpg_handle_t handle);
  static void OnDeliver(cpg_handle_t handle, const cpg_name* group, uint32_t nodeId, uint32_t pid, void* data,
                        size_t size);
  static void OnGroup(cpg_handle_t handle, const cpg_name* group, const cpg_address* members, size_t memberCount,
                      const cpg_address* left, size_t leftCount, const cpg_address* joined, size_t joinedCount);
  static void OnRing(cpg_handle_t handle, cpg_ring_id ring, uint32_t memberCount, const uint32_t* members);

  bool IsOwn(uint32_t nodeId, uint32_t pid) const { return nodeId == localNodeId_ && pid == pid_; }
  void Delivered();
  void Emit(Event event);
  void ReleaseHeld();

  const EventSink sink_;
  const size_t maxMessageBytes_;
  cpg_handle_t handle_ = 0;
  bool connected_ = false;
  int fd_ = -1;
  uint32_t localNodeId_ = 0;
  uint32_t pid_ = 0;
  bool member_ = false;
  std::deque<size_t> inFlight_;
  size_t inFlightBytes_ = 0;
  // Corosync reports the members that left or joined with a new ring before it reports the ring itself (measured). The
  // cluster port promises the opposite order, so events wait in held_ until the ring is known.
  bool awaitingRing_ = true;
  RingEvent ring_;
  std::vector<Event> held_;
};

}  // namespace holdfast
