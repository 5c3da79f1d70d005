// Preloaded into a lab with PAUSABLE=1, this takes the time for which a node was paused out of its clocks, as a
// hypervisor does. The file that LAB_PAUSED_MS names holds that time as a 64-bit integer, see pausing.sh.
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <atomic>
#include <cstdint>
#include <cstdlib>
#include <ctime>

namespace {

using Counter = std::atomic<int64_t>;
constexpr int64_t kSecondNs = 1'000'000'000;
constexpr int64_t kMillisecondNs = 1'000'000;
constexpr int64_t kMicrosecondNs = 1'000;

// Returns the function of the C library that `own` hides.
template <auto own>
decltype(own) Hidden(const char* name) {
  static auto* const hidden = reinterpret_cast<decltype(own)>(dlsym(RTLD_NEXT, name));
  return hidden;
}

// Programs outside the nodes have no such file, and keep the host's time.
const Counter* MapCounter() {
  const char* path = getenv("LAB_PAUSED_MS");
  const int file = path == nullptr ? -1 : open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) return nullptr;
  void* mapped = mmap(nullptr, sizeof(Counter), PROT_READ, MAP_SHARED, file, 0);
  close(file);
  return mapped == MAP_FAILED ? nullptr : static_cast<const Counter*>(mapped);
}

int64_t PausedMs() {
  static const Counter* const counter = MapCounter();
  return counter == nullptr ? 0 : counter->load();
}

timespec Shifted(const timespec& instant, int64_t by_ms) {
  const int64_t ns = instant.tv_sec * kSecondNs + instant.tv_nsec + by_ms * kMillisecondNs;
  return {ns / kSecondNs, ns % kSecondNs};
}

timespec HostTimeOf(const timespec& instant) { return Shifted(instant, PausedMs()); }

}  // namespace

// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): those of the C library are reserved
extern "C" {

int clock_gettime(clockid_t clock, timespec* now) noexcept {
  const auto read_host_clock = Hidden<clock_gettime>("clock_gettime");
  if (clock < 0 || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID) {
    return read_host_clock(clock, now);
  }
  // A pause between the two readings would make the clock jump.
  int64_t paused_ms = 0;
  do {
    paused_ms = PausedMs();
    if (read_host_clock(clock, now) != 0) return -1;
  } while (paused_ms != PausedMs());
  *now = Shifted(*now, -paused_ms);
  return 0;
}

int gettimeofday(timeval* now, void* /*zone*/) noexcept {
  timespec instant{};
  clock_gettime(CLOCK_REALTIME, &instant);
  *now = {instant.tv_sec, instant.tv_nsec / kMicrosecondNs};
  return 0;
}

// A timer that was set before a pause expires early. Its owner then reads the clock, and sets it again.
int timerfd_settime(int file, int flags, const itimerspec* next, itimerspec* last) noexcept {
  const bool is_instant = (flags & TFD_TIMER_ABSTIME) != 0 && (next->it_value.tv_sec | next->it_value.tv_nsec) != 0;
  const itimerspec host{next->it_interval, is_instant ? HostTimeOf(next->it_value) : next->it_value};
  return Hidden<timerfd_settime>("timerfd_settime")(file, flags, &host, last);
}

int clock_nanosleep(clockid_t clock, int flags, const timespec* time, timespec* left) {
  const timespec host = (flags & TIMER_ABSTIME) != 0 ? HostTimeOf(*time) : *time;
  return Hidden<clock_nanosleep>("clock_nanosleep")(clock, flags, &host, left);
}

int pthread_cond_timedwait(pthread_cond_t* condition, pthread_mutex_t* mutex, const timespec* until) {
  const timespec host = HostTimeOf(*until);
  return Hidden<pthread_cond_timedwait>("pthread_cond_timedwait")(condition, mutex, &host);
}

int sem_timedwait(sem_t* semaphore, const timespec* until) {
  const timespec host = HostTimeOf(*until);
  return Hidden<sem_timedwait>("sem_timedwait")(semaphore, &host);
}
}
// NOLINTEND(readability-inconsistent-declaration-parameter-name)
