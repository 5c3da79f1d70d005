// Reads corosync's configuration: nodes, timeouts and options from cmap, the votes from votequorum.
#pragma once

#include <corosync/cmap.h>
#include <corosync/votequorum.h>

#include "errors.h"
#include "events.h"

namespace holdfast {

class ConfigurationConnection {
 public:
  ConfigurationConnection() = default;
  ~ConfigurationConnection();
  ConfigurationConnection(const ConfigurationConnection&) = delete;
  ConfigurationConnection& operator=(const ConfigurationConnection&) = delete;

  Status Connect();
  int CmapFd() const { return cmapFd_; }
  int VotesFd() const { return votesFd_; }
  // Each handles one notification. Returns CS_ERR_TRY_AGAIN if there is none.
  Status DispatchCmap();
  Status DispatchVotes();

  // True if corosync has reported a change since the last Read.
  bool Stale() const { return stale_; }
  // Returns CS_ERR_TRY_AGAIN while corosync is reloading its configuration.
  Status Read(ConfigurationEvent& configuration);
  // Queries only whether the quorum device votes for this node's ring.
  Status ReadDeviceVote(bool& isVoting);

 private:
  static void OnReload(cmap_handle_t handle, cmap_track_handle_t track, int32_t event, const char* key,
                       cmap_notify_value now, cmap_notify_value before, void* self);
  static void OnVotes(votequorum_handle_t handle, uint64_t self, uint32_t quorate, uint32_t count,
                      votequorum_node_t* nodes);
  static void OnExpectedVotes(votequorum_handle_t handle, uint64_t self, uint32_t expectedVotes);
  Status ConnectCmap();
  Status ConnectVotes();

  cmap_handle_t cmap_ = 0;
  votequorum_handle_t votes_ = 0;
  bool cmapConnected_ = false;
  bool votesConnected_ = false;
  int cmapFd_ = -1;
  int votesFd_ = -1;
  bool stale_ = true;
};

}  // namespace holdfast
