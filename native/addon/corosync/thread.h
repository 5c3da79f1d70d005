// The corosync thread. It connects to corosync, runs a session, and reconnects whenever the session ends.
#pragma once

#include <memory>

#include "channel.h"
#include "session.h"

namespace holdfast {

// Starts the thread. Returns 0 or an errno. The thread is detached, because it may hang in a call to corosync, and
// nothing must wait for it. It shares ownership of the channel. After Channel::Close it sends ClosedEvent and exits.
int StartCorosyncThread(std::shared_ptr<Channel> channel, SessionOptions options);

}  // namespace holdfast
