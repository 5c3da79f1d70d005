// The keeper is a thread that pets the watchdog while the lease is valid. Only this thread touches the open device.
//
// Once the lease has expired, it never pets again and requests a reset of the node once a second. If that does not
// work, the watchdog resets the node.
//
// JavaScript and the keeper share only atomics, a mailbox for one command, and the reason for a reset. There is no
// lock, so a hung JavaScript thread can delay neither a pet nor the expiry of the lease.
#pragma once

#include <pthread.h>

#include <atomic>
#include <cstdint>
#include <variant>

#include "emulated_device.h"
#include "kernel_device.h"
#include "keeper_memory.h"
#include "lateness.h"
#include "watchdog_device.h"

namespace holdfast {

enum class KeeperState : int {
  kIdle,     // no device is open
  kOpen,     // the device is open and may be counting, but is not petted
  kArmed,    // the device is petted while the lease is valid
  kFailed,   // like kArmed, but the last pet failed; the keeper keeps trying
  kExpired,  // final: the device is never petted again, and a reset is requested every second
  kParked,   // the device is petted without a lease, see Park
  kGone,     // like kFailed, but the node has outlived the watchdog; only arming it again ends this
};

enum class CommandType : int { kNone, kAdopt, kArm, kRelease, kDescribe, kQuit, kPark, kHandOver, kRetime };

struct Command {
  CommandType type;
  int32_t timeoutS;
  int64_t petIntervalNs;
  int64_t deadlineNs;
  int64_t leaseNs;
  int64_t effectiveNs;  // the longest time from the last pet to the reset
};

// The step at which a command failed.
enum class Step : int { kNone, kState, kLease, kOpen, kTimeout, kRounded, kStart, kDisarm };

struct Result {
  int error;  // 0 or an errno
  Step step;
  DeviceInfo info;  // all zeros while no device is open
};

enum class Extension : int { kExtended, kIgnored, kTooFar, kNotArmed, kExpired };

// Bits of the result of TakeNotices.
constexpr uint32_t kNoticeResult = 1;
constexpr uint32_t kNoticeExpired = 2;
constexpr uint32_t kNoticePetFailed = 4;
constexpr uint32_t kNoticePetWorks = 8;
constexpr uint32_t kNoticeResetFailed = 16;

struct KeeperStats {
  KeeperState state;
  int64_t leaseDeadlineNs;
  int64_t lastPetNs;
  uint64_t pets;
  uint64_t failedPets;
  uint64_t wakeups;
  uint64_t resetRequests;
  int64_t worstLatenessNs;
  int petError;
  int resetError;
  bool realtime;
  bool memoryLocked;
};

class Keeper {
 public:
  static constexpr int kReasonBytes = 96;

  // Starts the thread. Returns nullptr and sets *error to an errno if that fails. The object lives in its own locked
  // memory. Release it with Abandon, never with delete.
  static Keeper* Start(bool emulated, const char* path, const char* storeName, int* error);

  // The JavaScript thread calls the following functions. None of them blocks, except Abandon for an idle keeper.

  // Hands a command to the keeper. Returns false while another one is being executed.
  bool Post(const Command& command);
  // Moves the end of the lease forward, to at most leaseNs from now. An earlier end is ignored.
  Extension Extend(int64_t deadlineNs, int64_t leaseNs);
  // Stops petting for good and resets the node. Further calls have no effect.
  void Reset(const char* reason);
  // An eventfd that is readable when there are notices.
  int noticeFd() const { return noticeFd_; }
  // Returns the notices since the last call. With kNoticeResult, *result is the result of the command.
  uint32_t TakeNotices(Result* result);
  KeeperStats Stats() const;
  const Lateness& BegunLate() const { return begun_; }
  const Lateness& DoneLate() const { return done_; }
  // Must be the last call. An idle keeper exits. Any other keeper continues as before: an armed one pets until the
  // lease expires and then resets the node, a parked one pets for ever, and a device that is only open stays open.
  void Abandon();

 private:
  enum class Slot : int { kFree, kPosted, kDone };

  // Value of leaseNs_ after the lease has expired. It can then never be extended again.
  static constexpr int64_t kLatched = INT64_MIN;
  // Value of leaseNs_ while the device is parked.
  static constexpr int64_t kNoLease = INT64_MAX;

  Keeper(bool emulated, const char* path, const char* storeName, const KeeperMemory& memory);
  ~Keeper();

  int StartThread();
  static void* ThreadMain(void* self);
  [[gnu::noinline]] void Run();
  void Sleep();
  int64_t PlannedWakeNs() const;
  bool HasOutlived() const;
  void Tick();
  bool LeaseRuns();
  void Pet();
  void CountPet(int error);
  void NoteWorkingPet();
  void CountLate(Lateness* late, int64_t dueNs, int64_t nowNs) const;
  void Expire(const char* reason);
  void RequestReset();
  bool TakeCommand();
  Result Execute(const Command& command);
  int Adopt();
  Result SetTimeout(int32_t* seconds, int64_t deadlineNs);
  Result Arm(const Command& command);
  Result Release();
  Result Park(const Command& command);
  Result HandOver(const Command& command);
  Result Retime(const Command& command);
  Result Finish(int error, Step step);
  void Notify(uint32_t notice);
  void SetState(KeeperState state) { state_.store(state, std::memory_order_release); }
  KeeperState State() const { return state_.load(std::memory_order_acquire); }
  bool IsArmed() const { return State() == KeeperState::kArmed || State() == KeeperState::kFailed; }
  bool IsPetting() const { return IsArmed() || State() == KeeperState::kParked; }

  const KeeperMemory memory_;
  pthread_t thread_{};
  int timerFd_ = -1;
  int commandFd_ = -1;
  int noticeFd_ = -1;

  // Only the keeper's thread uses these.
  std::variant<std::monostate, KernelDevice, EmulatedDevice> storage_;
  WatchdogDevice* device_ = nullptr;
  int64_t petIntervalNs_ = 0;
  int64_t nextPetNs_ = 0;
  int64_t oldestDueNs_ = 0;  // when the first pet after the last successful one was due
  int64_t nextResetNs_ = 0;
  int64_t effectiveNs_ = 0;
  int32_t timeoutS_ = 0;
  bool lastPetFailed_ = false;
  char lastReason_[kReasonBytes] = {};

  // The mailbox for one command. The keeper owns it while the slot is kPosted, JavaScript at all other times.
  std::atomic<Slot> slot_{Slot::kFree};
  Command command_{};
  Result result_{};

  // The reset that JavaScript requests. reason_ is written once, before the flag is set.
  std::atomic<bool> resetWanted_{false};
  char reason_[kReasonBytes] = {};

  std::atomic<KeeperState> state_{KeeperState::kIdle};
  std::atomic<int64_t> leaseNs_{0};        // end of the lease, kLatched or kNoLease
  std::atomic<int64_t> lastLeaseNs_{0};    // end of the lease before it was latched
  // The latest time at which a working watchdog resets the node, if it is not petted again.
  std::atomic<int64_t> resetDueNs_{0};
  std::atomic<uint32_t> notices_{0};
  std::atomic<int64_t> lastPetNs_{0};
  std::atomic<uint64_t> pets_{0};
  std::atomic<uint64_t> failedPets_{0};
  std::atomic<uint64_t> wakeups_{0};
  std::atomic<uint64_t> resetRequests_{0};
  Lateness begun_;  // from the time when a pet was due to the beginning of the attempt
  Lateness done_;   // from the time when a pet was due to the end of the next successful one
  std::atomic<int> petError_{0};
  std::atomic<int> resetError_{0};
  std::atomic<bool> realtime_{false};
  std::atomic<bool> memoryLocked_{false};

  static_assert(std::atomic<int64_t>::is_always_lock_free && std::atomic<Slot>::is_always_lock_free);
};

}  // namespace holdfast
