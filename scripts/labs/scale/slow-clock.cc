// Preloaded into all programs of a lab cluster, this makes their clocks and timeouts SLOWDOWN times as slow. To them,
// the host's cores are that many times as fast. All clocks are stretched from the host's boot, so all programs agree.
#include <dlfcn.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <sys/epoll.h>
#include <sys/select.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <climits>
#include <cstdint>
#include <ctime>

#ifndef SLOWDOWN
#define SLOWDOWN 1
#endif

// The function of the C library that has this name.
#define REAL(name)                                                                        \
  [] {                                                                                    \
    static auto* const real = reinterpret_cast<decltype(&name)>(dlsym(RTLD_NEXT, #name)); \
    return real;                                                                          \
  }()

namespace {

constexpr int64_t kSlowdown = SLOWDOWN;
constexpr int64_t kSecondNs = 1'000'000'000;
constexpr int64_t kMicrosecondNs = 1'000;
// Three threads of corosync handle each packet.
constexpr useconds_t kLatencyUs = 150;
// No host has been up for this long, so a later instant belongs to the wall clock.
constexpr int64_t kWallClockNs = 1'000'000'000 * kSecondNs;

int64_t NsOf(const timespec& time) { return time.tv_sec * kSecondNs + time.tv_nsec; }

timespec TimespecOf(int64_t ns) { return {ns / kSecondNs, ns % kSecondNs}; }

int64_t RealNs(clockid_t clock) {
  timespec now{};
  REAL(clock_gettime)(clock, &now);
  return NsOf(now);
}

// Returns what the clock of this instant showed at the boot.
int64_t OriginOf(int64_t ns) {
  static const int64_t boot_ns = RealNs(CLOCK_REALTIME) - RealNs(CLOCK_BOOTTIME);
  return ns < kWallClockNs ? 0 : boot_ns;
}

timespec SlowOf(int64_t real_ns) { return TimespecOf(OriginOf(real_ns) + (real_ns - OriginOf(real_ns)) / kSlowdown); }

// Serves instants and durations alike.
timespec RealOf(const timespec& slow) {
  const int64_t ns = NsOf(slow);
  return TimespecOf(OriginOf(ns) + (ns - OriginOf(ns)) * kSlowdown);
}

int RealMsOf(int ms) { return ms <= 0 ? ms : static_cast<int>(std::min<int64_t>(ms * kSlowdown, INT_MAX)); }

}  // namespace

// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): those of the C library are reserved
extern "C" {

int clock_gettime(clockid_t clock, timespec* now) noexcept {
  const int result = REAL(clock_gettime)(clock, now);
  const bool is_cpu_time = clock < 0 || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID;
  if (result == 0 && !is_cpu_time) *now = SlowOf(NsOf(*now));
  return result;
}

int gettimeofday(timeval* now, void* /*zone*/) noexcept {
  const timespec slow = SlowOf(RealNs(CLOCK_REALTIME));
  *now = {slow.tv_sec, slow.tv_nsec / kMicrosecondNs};
  return 0;
}

time_t time(time_t* now) noexcept {
  const time_t seconds = SlowOf(RealNs(CLOCK_REALTIME)).tv_sec;
  if (now != nullptr) *now = seconds;
  return seconds;
}

int usleep(useconds_t duration) { return REAL(usleep)(duration * kSlowdown); }

int nanosleep(const timespec* duration, timespec* left) {
  const timespec real = RealOf(*duration);
  const int result = REAL(nanosleep)(&real, left);
  if (result != 0 && left != nullptr) *left = SlowOf(NsOf(*left));
  return result;
}

int poll(pollfd* files, nfds_t count, int ms) { return REAL(poll)(files, count, RealMsOf(ms)); }

// Only corosync waits with this. It passes its token on as fast as the network allows, so it would still take all CPU
// time if the network were not slowed down too.
int epoll_wait(int file, epoll_event* events, int count, int ms) {
  const int result = REAL(epoll_wait)(file, events, count, RealMsOf(ms));
  if (result > 0 && ms != 0) usleep(kLatencyUs);
  return result;
}

int epoll_pwait(int file, epoll_event* events, int count, int ms, const sigset_t* mask) {
  return REAL(epoll_pwait)(file, events, count, RealMsOf(ms), mask);
}

int select(int count, fd_set* readable, fd_set* writable, fd_set* failed, timeval* limit) {
  if (limit == nullptr) return REAL(select)(count, readable, writable, failed, limit);
  const timespec real = RealOf({limit->tv_sec, limit->tv_usec * kMicrosecondNs});
  return pselect(count, readable, writable, failed, &real, nullptr);
}

int timerfd_settime(int file, int flags, const itimerspec* next, itimerspec* last) noexcept {
  const itimerspec real{RealOf(next->it_interval), RealOf(next->it_value)};
  return REAL(timerfd_settime)(file, flags, &real, last);
}

int pthread_cond_timedwait(pthread_cond_t* condition, pthread_mutex_t* mutex, const timespec* until) {
  const timespec real = RealOf(*until);
  return REAL(pthread_cond_timedwait)(condition, mutex, &real);
}

int sem_timedwait(sem_t* semaphore, const timespec* until) {
  const timespec real = RealOf(*until);
  return REAL(sem_timedwait)(semaphore, &real);
}
}
// NOLINTEND(readability-inconsistent-declaration-parameter-name)
