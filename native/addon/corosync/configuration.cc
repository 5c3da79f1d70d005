#include "configuration.h"

#include <algorithm>
#include <cstring>
#include <optional>
#include <utility>

namespace holdfast {

namespace {

constexpr size_t kTextBytes = 1024;
constexpr const char* kPrefixes[] = {"nodelist.node.", "quorum.", "totem.", "runtime.config.totem."};

template <typename T>
double NumberIn(const char* raw) {
  T value;
  memcpy(&value, raw, sizeof value);
  return value;
}

// Gives no value for a missing key, or for a type that no setting has.
Status ReadValue(cmap_handle_t handle, const std::string& key, std::optional<CmapValue>& value) {
  char raw[kTextBytes + 1] = {};
  size_t size = kTextBytes;
  cmap_value_types_t type;
  const cs_error_t error = cmap_get(handle, key.c_str(), raw, &size, &type);
  // CS_ERR_INVALID_PARAM means that the value is longer than the buffer. No valid value is that long, so the key counts
  // as missing.
  if (error == CS_ERR_NOT_EXIST || error == CS_ERR_INVALID_PARAM) return {};
  if (error != CS_OK) return {error, "cmap_get " + key};
  switch (type) {
    case CMAP_VALUETYPE_UINT8: value = NumberIn<uint8_t>(raw); break;
    case CMAP_VALUETYPE_UINT16: value = NumberIn<uint16_t>(raw); break;
    case CMAP_VALUETYPE_UINT32: value = NumberIn<uint32_t>(raw); break;
    case CMAP_VALUETYPE_INT8: value = NumberIn<int8_t>(raw); break;
    case CMAP_VALUETYPE_INT16: value = NumberIn<int16_t>(raw); break;
    case CMAP_VALUETYPE_INT32: value = NumberIn<int32_t>(raw); break;
    case CMAP_VALUETYPE_STRING: value = std::string(raw); break;
    default: break;
  }
  return {};
}

Status ReadKeys(cmap_handle_t handle, const char* prefix, CmapKeys& keys) {
  cmap_iter_handle_t iterator;
  cs_error_t error = cmap_iter_init(handle, prefix, &iterator);
  if (error != CS_OK) return StatusOf("cmap_iter_init", error);
  char key[CMAP_KEYNAME_MAXLEN + 1];
  size_t size;
  cmap_value_types_t type;
  Status status;
  while (status.Ok() && (error = cmap_iter_next(handle, iterator, key, &size, &type)) == CS_OK) {
    std::optional<CmapValue> value;
    status = ReadValue(handle, key, value);
    if (value) keys.emplace_back(key, std::move(*value));
  }
  cmap_iter_finalize(handle, iterator);
  return !status.Ok() || error == CS_ERR_NO_SECTIONS ? status : StatusOf("cmap_iter_next", error);
}

// Votequorum counts the device's votes only with this flag. The device sets it for each ring. It is clear when the
// device votes for other nodes, is silent for longer than its timeout, or has never been accepted.
bool CastsVote(const votequorum_info& votes) { return (votes.flags & VOTEQUORUM_INFO_QDEVICE_CAST_VOTE) != 0; }

}  // namespace

ConfigurationConnection::~ConfigurationConnection() {
  if (votesConnected_) votequorum_finalize(votes_);
  if (cmapConnected_) cmap_finalize(cmap_);
}

Status ConfigurationConnection::Connect() {
  Status status = ConnectCmap();
  return status.Ok() ? ConnectVotes() : status;
}

Status ConfigurationConnection::ConnectCmap() {
  cs_error_t error = cmap_initialize(&cmap_);
  if (error != CS_OK) return StatusOf("cmap_initialize", error);
  cmapConnected_ = true;
  cmap_track_handle_t track;
  error = cmap_track_add(cmap_, "config.", CMAP_TRACK_ADD | CMAP_TRACK_MODIFY | CMAP_TRACK_PREFIX, OnReload, this,
                         &track);
  if (error != CS_OK) return StatusOf("cmap_track_add", error);
  return StatusOf("cmap_fd_get", cmap_fd_get(cmap_, &cmapFd_));
}

Status ConfigurationConnection::ConnectVotes() {
  votequorum_callbacks_t callbacks = {};
  callbacks.votequorum_quorum_notify_fn = OnVotes;
  callbacks.votequorum_expectedvotes_notify_fn = OnExpectedVotes;
  cs_error_t error = votequorum_initialize(&votes_, &callbacks);
  if (error != CS_OK) return StatusOf("votequorum_initialize", error);
  votesConnected_ = true;
  error = votequorum_trackstart(votes_, reinterpret_cast<uintptr_t>(this), CS_TRACK_CHANGES);
  if (error != CS_OK) return StatusOf("votequorum_trackstart", error);
  return StatusOf("votequorum_fd_get", votequorum_fd_get(votes_, &votesFd_));
}

Status ConfigurationConnection::DispatchCmap() {
  return StatusOf("cmap_dispatch", cmap_dispatch(cmap_, CS_DISPATCH_ONE_NONBLOCKING));
}

Status ConfigurationConnection::DispatchVotes() {
  return StatusOf("votequorum_dispatch", votequorum_dispatch(votes_, CS_DISPATCH_ONE_NONBLOCKING));
}

Status ConfigurationConnection::Read(ConfigurationEvent& configuration) {
  stale_ = false;
  std::optional<CmapValue> reloading;
  Status status = ReadValue(cmap_, "config.reload_in_progress", reloading);
  if (reloading && *reloading != CmapValue(0.0)) return {CS_ERR_TRY_AGAIN, "corosync is reloading"};
  configuration = {};
  for (const char* prefix : kPrefixes) {
    if (status.Ok()) status = ReadKeys(cmap_, prefix, configuration.keys);
  }
  if (!status.Ok()) return status;
  votequorum_info votes = {};
  cs_error_t error = votequorum_getinfo(votes_, 0, &votes);  // 0: this node
  configuration.localNodeId = votes.node_id;
  configuration.highestExpectedVotes = votes.highest_expected;
  // The session needs this itself, because it polls the vote of a device.
  const bool hasDevice = std::any_of(configuration.keys.begin(), configuration.keys.end(),
                                     [](const auto& entry) { return entry.first == "quorum.device.model"; });
  configuration.deviceVotes = hasDevice ? votes.qdevice_votes : 0;
  configuration.deviceIsVoting = CastsVote(votes);
  configuration.quorumFlags = votes.flags;
  return StatusOf("votequorum_getinfo", error);
}

Status ConfigurationConnection::ReadDeviceVote(bool& isVoting) {
  votequorum_info votes = {};
  cs_error_t error = votequorum_getinfo(votes_, 0, &votes);  // 0: this node
  isVoting = CastsVote(votes);
  return StatusOf("votequorum_getinfo", error);
}

void ConfigurationConnection::OnReload(cmap_handle_t, cmap_track_handle_t, int32_t, const char*, cmap_notify_value,
                                       cmap_notify_value, void* self) {
  static_cast<ConfigurationConnection*>(self)->stale_ = true;
}

void ConfigurationConnection::OnVotes(votequorum_handle_t, uint64_t self, uint32_t, uint32_t, votequorum_node_t*) {
  reinterpret_cast<ConfigurationConnection*>(static_cast<uintptr_t>(self))->stale_ = true;
}

void ConfigurationConnection::OnExpectedVotes(votequorum_handle_t, uint64_t self, uint32_t) {
  reinterpret_cast<ConfigurationConnection*>(static_cast<uintptr_t>(self))->stale_ = true;
}

}  // namespace holdfast
