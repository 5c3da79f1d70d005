#include "port.h"

#include <arpa/inet.h>
#include <linux/filter.h>
#include <linux/if_packet.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <cstring>
#include <iterator>
#include <vector>

namespace holdfast::beacon {
namespace {

constexpr uint16_t kVlanBits = 0x0fff;

// All guest traffic passes the socket, so the kernel has to filter it out. Any VLAN tag has been stripped by then.
bool KeepOnlyBeacons(int socket) {
  sock_filter steps[] = {
      BPF_STMT(BPF_LD | BPF_H | BPF_ABS, offsetof(ether_header, ether_type)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, kEtherType, 0, 1),
      BPF_STMT(BPF_RET | BPF_K, sizeof(ether_header) + sizeof(Beacon)),
      BPF_STMT(BPF_RET | BPF_K, 0),
  };
  const sock_fprog program{std::size(steps), steps};
  const int on = 1;
  // Only saves work: `Receive` drops outgoing frames, too.
  setsockopt(socket, SOL_PACKET, PACKET_IGNORE_OUTGOING, &on, sizeof on);
  return setsockopt(socket, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) == 0 &&
         setsockopt(socket, SOL_PACKET, PACKET_AUXDATA, &on, sizeof on) == 0;
}

uint16_t TagOf(msghdr& message) {
  const cmsghdr* header = CMSG_FIRSTHDR(&message);
  if (header == nullptr || header->cmsg_type != PACKET_AUXDATA) return 0;
  tpacket_auxdata data{};
  std::memcpy(&data, CMSG_DATA(header), sizeof data);
  return (data.tp_status & TP_STATUS_VLAN_VALID) != 0 ? data.tp_vlan_tci & kVlanBits : 0;
}

}  // namespace

void Port::Attach(const std::string& name) {
  if (!socket_.IsOpen()) {
    // It receives nothing before it is bound.
    socket_ = Descriptor(socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (!KeepOnlyBeacons(socket_.get())) socket_.Close();
  }
  ifreq interface{};
  name.copy(interface.ifr_name, IFNAMSIZ - 1);
  if (ioctl(socket_.get(), SIOCGIFINDEX, &interface) != 0) return;
  sockaddr_ll address{};
  address.sll_family = AF_PACKET;
  // Only such a socket gets a frame before the bridge takes it.
  address.sll_protocol = htons(ETH_P_ALL);
  address.sll_ifindex = interface.ifr_ifindex;
  // The kernel does nothing if the socket is already bound to that interface.
  bind(socket_.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address);
}

void Port::Send(const Beacon& beacon, const Address& source, uint16_t tag) const {
  std::vector<uint8_t> frame(ETH_ALEN, 0xff);
  const auto append = [&](uint16_t word) { frame.insert(frame.end(), {uint8_t(word >> 8), uint8_t(word)}); };
  frame.insert(frame.end(), source.begin(), source.end());
  if (tag != 0) {
    append(ETH_P_8021Q);
    append(tag);
  }
  append(kEtherType);
  const auto* content = reinterpret_cast<const uint8_t*>(&beacon);
  frame.insert(frame.end(), content, content + sizeof beacon);
  // This fails while the interface is down. No other node hears this one then, which is correct.
  send(socket_.get(), frame.data(), frame.size(), 0);
}

std::optional<Frame> Port::Receive() const {
  Frame frame{};
  ether_header header{};
  sockaddr_ll sender{};
  iovec parts[] = {{&header, sizeof header}, {&frame.beacon, sizeof frame.beacon}};
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof(tpacket_auxdata))];
  msghdr message{&sender, sizeof sender, parts, std::size(parts), control, sizeof control, 0};
  const ssize_t bytes = recvmsg(socket_.get(), &message, 0);
  if (bytes < static_cast<ssize_t>(sizeof header) || sender.sll_pkttype != PACKET_BROADCAST) return std::nullopt;
  frame.bytes = bytes - sizeof header;
  frame.tag = TagOf(message);
  return frame;
}

}  // namespace holdfast::beacon
