#include "connection.h"

#include <poll.h>
#include <sys/socket.h>

#include <cerrno>
#include <cstring>

namespace holdfast::pulse_disk {
namespace {

constexpr uint32_t kMaxFrameBytes = 16384;
constexpr size_t kNumberBytes = sizeof(uint32_t);

}  // namespace

std::string Encode(uint32_t number) { return {reinterpret_cast<const char*>(&number), kNumberBytes}; }

uint32_t Decode(const std::string& content, size_t at) {
  uint32_t number = 0;
  if (content.size() >= at + kNumberBytes) std::memcpy(&number, content.data() + at, kNumberBytes);
  return number;
}

std::vector<Frame> Connection::Receive() {
  char part[kMaxFrameBytes];
  ssize_t bytes = 0;
  while ((bytes = recv(socket_.get(), part, sizeof part, MSG_DONTWAIT)) > 0) received_.append(part, bytes);
  const bool hasEnded = bytes == 0 || (errno != EAGAIN && errno != EINTR);
  std::vector<Frame> frames;
  while (received_.size() > kNumberBytes) {
    const uint32_t length = Decode(received_, 0);
    if (length == 0 || length > kMaxFrameBytes) {
      socket_.Close();
      return {};
    }
    if (received_.size() < kNumberBytes + length) break;
    frames.push_back({static_cast<Kind>(received_[kNumberBytes]), received_.substr(kNumberBytes + 1, length - 1)});
    received_.erase(0, kNumberBytes + length);
  }
  if (hasEnded) socket_.Close();
  return frames;
}

void Connection::Send(Kind kind, const std::string& content, int listener) {
  const std::string frame = Encode(content.size() + 1) + static_cast<char>(kind) + content;
  for (size_t sent = 0; IsOpen() && sent < frame.size();) {
    const ssize_t bytes = send(fd(), frame.data() + sent, frame.size() - sent, MSG_NOSIGNAL | MSG_DONTWAIT);
    if (bytes >= 0) {
      sent += bytes;
      continue;
    }
    pollfd polled[] = {{fd(), POLLOUT, 0}, {listener, POLLIN, 0}};
    if (errno != EAGAIN || poll(polled, 2, -1) < 0 || polled[1].revents != 0) socket_.Close();
  }
}

}  // namespace holdfast::pulse_disk
