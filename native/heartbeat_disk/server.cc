#include "server.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>

#include "../common/clock.h"

namespace holdfast::pulse_disk {
namespace {

// An agent sends a pulse once a second, and each causes a round. This is a little longer, for an agent that sends none.
constexpr int64_t kRoundNs = 1'200 * kNsPerMs;

}  // namespace

void Server::Run() {
  for (;;) {
    Wait();
    if (!agent_.IsOpen() && !Accept() && endsWhenIdle_) return;
    if (agent_.IsOpen() && disk_ && (pulse_ || BootNs() >= dueNs_)) Round();
  }
}

void Server::Wait() {
  const bool hasDisk = agent_.IsOpen() && disk_;
  const int64_t leftMs = std::max<int64_t>(0, (dueNs_ - BootNs() + kNsPerMs - 1) / kNsPerMs);
  pollfd polled[] = {{listener_.get(), POLLIN, 0}, {agent_.fd(), POLLIN, 0}};
  if (poll(polled, 2, hasDisk ? static_cast<int>(leftMs) : -1) <= 0) return;
  if (polled[0].revents != 0 && Accept()) return;
  if (polled[1].revents == 0) return;
  for (const Frame& frame : agent_.Receive()) Take(frame);
}

bool Server::Accept() {
  Descriptor socket(accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
  if (!socket.IsOpen()) return false;
  agent_ = Connection(std::move(socket));
  disk_.reset();
  pulse_.reset();
  return true;
}

void Server::Take(const Frame& frame) {
  if (frame.kind == Kind::kPulse) {
    // Only the newest one is worth writing.
    pulse_ = frame.content;
    return;
  }
  const uint32_t ownSlot = Decode(frame.content, 0);
  const uint32_t slots = Decode(frame.content, 4);
  const size_t end = frame.content.find('\0', 8);
  const bool isValid = frame.kind == Kind::kDisk && end != std::string::npos && ownSlot > 0 && ownSlot < slots &&
                       slots <= kBlocks;
  // An agent of another version. If that is newer, this program is restarted in that version.
  if (!isValid) {
    agent_ = Connection();
    return;
  }
  disk_.emplace(frame.content.substr(end + 1), frame.content.substr(8, end - 8), ownSlot, slots);
  reported_.emplace(slots);
  dueNs_ = 0;
}

void Server::Round() {
  const int64_t startNs = BootNs();
  dueNs_ = startNs + kRoundNs;
  std::string problem = disk_->Read();
  const int64_t readNs = BootNs() - startNs;
  if (problem.empty()) ReportChanges();
  uint32_t tookUs = 0;
  if (problem.empty() && pulse_) {
    const int64_t writeFromNs = BootNs();
    problem = disk_->Write(*pulse_);
    // So the agent's own slot is reported only if it does not read back as it was written.
    if (problem.empty()) std::memcpy(reported_->at(disk_->ownSlot()), disk_->written().data(), kBlockBytes);
    tookUs = static_cast<uint32_t>(std::min<int64_t>((readNs + BootNs() - writeFromNs) / 1'000 + 1, UINT32_MAX));
  }
  pulse_.reset();
  if (!problem.empty()) return Send(Kind::kProblem, problem);
  const char* header = disk_->blocks().data();
  Send(Kind::kRound, Encode(tookUs) + std::string(header + offsetof(Header, id), kIdBytes));
}

void Server::ReportChanges() {
  for (uint32_t slot = 1; slot < disk_->slots(); ++slot) {
    const char* content = disk_->blocks().at(slot);
    if (std::memcmp(content, reported_->at(slot), kBlockBytes) == 0) continue;
    std::memcpy(reported_->at(slot), content, kBlockBytes);
    Send(Kind::kSlot, Encode(slot) + std::string(content, kBlockBytes));
  }
}

}  // namespace holdfast::pulse_disk
