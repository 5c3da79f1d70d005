#include "keeper.h"

#include <alloca.h>
#include <errno.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <new>

#include "../../common/clock.h"

namespace holdfast {
namespace {

// Above all ordinary threads, but below the kernel's threaded interrupts, which have 50.
constexpr int kRealtimePriority = 20;
constexpr int64_t kResetIntervalNs = kNsPerSecond;
// Limit on the missed pets that are counted at once, because counting must not delay the next pet. At the shortest
// interval that TypeScript allows, 50 ms, the keeper would have to be more than eight minutes late to reach it.
constexpr int kMostCounted = 10'000;
// A reset may come this much later than the timeout: drivers count in whole seconds, and the reset itself takes time.
constexpr int64_t kResetTimeNs = 2 * kNsPerSecond;
// A device that was opened only to reset the node must have done so after this time. It has the default timeout of its
// driver, which is 60 s for most, and some devices need two timeouts.
constexpr int64_t kUnarmedNs = 2 * 60 * kNsPerSecond;
constexpr char kLeaseExpired[] = "lease expired";

// If the write fails, the counter is full, so the eventfd is readable already.
void Signal(int eventFd) {
  const uint64_t one = 1;
  if (write(eventFd, &one, sizeof one) < 0) return;
}

void Drain(int fd) {
  uint64_t count = 0;
  if (read(fd, &count, sizeof count) < 0) return;
}

}  // namespace

// -- Called by the JavaScript thread --

Keeper* Keeper::Start(bool emulated, const char* path, const char* storeName, int* error) {
  const KeeperMemory memory(sizeof(Keeper));
  if ((*error = memory.error()) != 0) return nullptr;
  PinCode();
  auto* keeper = new (memory.bytes()) Keeper(emulated, path, storeName, memory);
  if ((*error = keeper->StartThread()) == 0) return keeper;
  keeper->~Keeper();
  memory.Unmap();
  return nullptr;
}

Keeper::Keeper(bool emulated, const char* path, const char* storeName, const KeeperMemory& memory) : memory_(memory) {
  if (emulated) {
    device_ = &storage_.emplace<EmulatedDevice>(path);
  } else {
    device_ = &storage_.emplace<KernelDevice>(path, storeName);
  }
}

Keeper::~Keeper() {
  for (const int fd : {timerFd_, commandFd_, noticeFd_}) {
    if (fd >= 0) close(fd);
  }
}

int Keeper::StartThread() {
  timerFd_ = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK);
  commandFd_ = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  noticeFd_ = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  if (timerFd_ < 0 || commandFd_ < 0 || noticeFd_ < 0) return errno;
  memoryLocked_ = LockCode() && memory_.locked();
  pthread_attr_t attributes;
  pthread_attr_init(&attributes);
  pthread_attr_setstack(&attributes, memory_.stack(), KeeperMemory::kStackBytes);
  // Blocks all signals in the new thread, because Node handles them. The thread inherits the mask of its creator.
  sigset_t all;
  sigset_t before;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before);
  const int error = pthread_create(&thread_, &attributes, ThreadMain, this);
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  pthread_attr_destroy(&attributes);
  return error;
}

bool Keeper::Post(const Command& command) {
  if (slot_.load(std::memory_order_acquire) != Slot::kFree) return false;
  command_ = command;
  slot_.store(Slot::kPosted, std::memory_order_release);
  Signal(commandFd_);
  return true;
}

Extension Keeper::Extend(int64_t deadlineNs, int64_t leaseNs) {
  if (State() == KeeperState::kExpired) return Extension::kExpired;
  if (!IsArmed()) return Extension::kNotArmed;
  const int64_t nowNs = BootNs();
  if (deadlineNs > nowNs + leaseNs) return Extension::kTooFar;
  int64_t present = leaseNs_.load();
  do {
    // An expired lease cannot be extended, even if the keeper has not noticed the expiry yet.
    if (present <= nowNs) return Extension::kExpired;
    if (deadlineNs <= present) return Extension::kIgnored;
  } while (!leaseNs_.compare_exchange_weak(present, deadlineNs));
  return Extension::kExtended;
}

void Keeper::Reset(const char* reason) {
  if (resetWanted_.load()) return;
  std::snprintf(reason_, sizeof reason_, "%s", reason);
  resetWanted_.store(true);
  Signal(commandFd_);
}

uint32_t Keeper::TakeNotices(Result* result) {
  Drain(noticeFd_);
  const uint32_t notices = notices_.exchange(0);
  if ((notices & kNoticeResult) != 0) {
    *result = result_;
    slot_.store(Slot::kFree, std::memory_order_release);
  }
  return notices;
}

KeeperStats Keeper::Stats() const {
  const int64_t leaseNs = leaseNs_.load();
  return {HasOutlived() ? KeeperState::kGone : State(),
          leaseNs == kLatched ? lastLeaseNs_.load() : leaseNs,
          lastPetNs_.load(),
          pets_.load(),
          failedPets_.load(),
          wakeups_.load(),
          resetRequests_.load(),
          done_.WorstNs(),
          petError_.load(),
          resetError_.load(),
          realtime_.load(),
          memoryLocked_.load()};
}

void Keeper::Abandon() {
  const bool busy = slot_.load(std::memory_order_acquire) == Slot::kPosted;
  if (busy || State() != KeeperState::kIdle || resetWanted_.load()) return;
  slot_.store(Slot::kFree, std::memory_order_release);
  Post({CommandType::kQuit, 0, 0, 0, 0, 0});
  pthread_join(thread_, nullptr);
  const KeeperMemory memory = memory_;
  this->~Keeper();
  memory.Unmap();
}

// -- The keeper's thread --
//
// Everything from here on allocates no memory and takes no lock. Otherwise a hung thread, or a node that has run out of
// memory, could stall the keeper: pets would fail on a healthy node, and the reset would come late on a lost one.

void* Keeper::ThreadMain(void* self) {
  // Run gets a part of the stack that no child process shares.
  auto* shared = static_cast<volatile char*>(alloca(KeeperMemory::kSharedBytes));
  shared[0] = 0;
  static_cast<Keeper*>(self)->Run();
  return nullptr;
}

void Keeper::Run() {
  pthread_setname_np(pthread_self(), "hf-keeper");
  const sched_param priority{kRealtimePriority};
  realtime_ = pthread_setschedparam(pthread_self(), SCHED_FIFO, &priority) == 0;
  do {
    Sleep();
    // Must come before Tick, which would still make a pet that is due.
    if (resetWanted_.load() && State() != KeeperState::kExpired) Expire(reason_);
    Tick();
  } while (TakeCommand());
}

int64_t Keeper::PlannedWakeNs() const {
  if (IsPetting()) return std::min(nextPetNs_, leaseNs_.load());
  return State() == KeeperState::kExpired ? nextResetNs_ : 0;
}

void Keeper::Sleep() {
  const int64_t planNs = PlannedWakeNs();
  itimerspec when{};
  when.it_value = {planNs / kNsPerSecond, planNs % kNsPerSecond};
  timerfd_settime(timerFd_, TFD_TIMER_ABSTIME, &when, nullptr);
  pollfd polled[] = {{timerFd_, POLLIN, 0}, {commandFd_, POLLIN, 0}};
  poll(polled, 2, -1);
  wakeups_.fetch_add(1, std::memory_order_relaxed);
  if (polled[1].revents != 0) Drain(commandFd_);
}

void Keeper::Tick() {
  if (IsPetting()) {
    if (!LeaseRuns()) {
      Expire(kLeaseExpired);
    } else if (BootNs() >= nextPetNs_) {
      Pet();
    }
  } else if (State() == KeeperState::kExpired && BootNs() >= nextResetNs_) {
    RequestReset();
  }
}

// True if the node has outlived an armed watchdog: the watchdog should have reset it by now, so it is no longer
// counting down. JavaScript can see this even while a pet hangs.
bool Keeper::HasOutlived() const { return IsArmed() && BootNs() > resetDueNs_.load(); }

bool Keeper::LeaseRuns() {
  int64_t present = leaseNs_.load();
  do {
    if (present == kLatched) return false;
    if (present > BootNs()) return true;
    lastLeaseNs_.store(present);
    // If JavaScript has just extended the lease, the exchange fails and the new end is checked.
  } while (!leaseNs_.compare_exchange_weak(present, kLatched));
  return false;
}

void Keeper::Pet() {
  const int64_t plannedNs = nextPetNs_;
  const int64_t startNs = BootNs();
  const int error = device_->IsOpen() ? device_->Pet() : ENODEV;
  CountPet(error);
  const int64_t nowNs = BootNs();
  nextPetNs_ = plannedNs + petIntervalNs_ > nowNs ? plannedNs + petIntervalNs_ : nowNs + petIntervalNs_;
  CountLate(&begun_, plannedNs, startNs);
  if (error != 0) return;
  CountLate(&done_, oldestDueNs_, nowNs);
  oldestDueNs_ = nextPetNs_;
}

// Counts the lateness of all pets that were due from `dueNs` to `nowNs`. There are several if the keeper woke late, or
// if a pet blocked or failed.
void Keeper::CountLate(Lateness* late, int64_t dueNs, int64_t nowNs) const {
  for (int count = 0; dueNs <= nowNs && count < kMostCounted; count++) {
    late->Count(nowNs - dueNs);
    dueNs += petIntervalNs_;
  }
}

void Keeper::CountPet(int error) {
  // A device that has lost its state may accept pets without counting down. So a pet that succeeds does not prove that
  // it works again. Only arming it does.
  if (error == 0 && HasOutlived()) return;
  const bool isNews = lastPetFailed_ != (error != 0);
  if (error == 0) {
    NoteWorkingPet();
    if (State() == KeeperState::kFailed) SetState(KeeperState::kArmed);
  } else {
    lastPetFailed_ = true;
    petError_.store(error);
    failedPets_.fetch_add(1, std::memory_order_relaxed);
    if (State() == KeeperState::kArmed) SetState(KeeperState::kFailed);
  }
  if (isNews) Notify(error == 0 ? kNoticePetWorks : kNoticePetFailed);
}

void Keeper::NoteWorkingPet() {
  lastPetFailed_ = false;
  const int64_t nowNs = BootNs();
  lastPetNs_.store(nowNs);
  resetDueNs_.store(nowNs + effectiveNs_ + kResetTimeNs);
  pets_.fetch_add(1, std::memory_order_relaxed);
}

void Keeper::Expire(const char* reason) {
  const int64_t leaseNs = leaseNs_.exchange(kLatched);
  if (leaseNs != kLatched) lastLeaseNs_.store(leaseNs);
  if (!IsArmed()) resetDueNs_.store(BootNs() + kUnarmedNs);
  SetState(KeeperState::kExpired);
  std::snprintf(lastReason_, sizeof lastReason_, "%s", reason);
  RequestReset();
  Notify(kNoticeExpired);
}

void Keeper::RequestReset() {
  nextResetNs_ = BootNs() + kResetIntervalNs;
  const bool isFirst = resetRequests_.fetch_add(1, std::memory_order_relaxed) == 0;
  const bool isLeftToWatchdog = device_->IsOpen() && BootNs() < resetDueNs_.load();
  const int error = device_->RequestReset(lastReason_, !isFirst && !isLeftToWatchdog);
  if (error == 0) return;
  if (resetError_.exchange(error) != error) Notify(kNoticeResetFailed);
  if (!isFirst || device_->IsOpen()) return;
  // Opening a watchdog starts it, except for IPMI, and it then resets the node. This comes after the request, because
  // it can hang.
  if (device_->Open() != 0) nextResetNs_ = BootNs();
}

bool Keeper::TakeCommand() {
  if (slot_.load(std::memory_order_acquire) != Slot::kPosted) return true;
  if (command_.type == CommandType::kQuit) return false;
  result_ = Execute(command_);
  slot_.store(Slot::kDone, std::memory_order_release);
  Notify(kNoticeResult);
  return true;
}

Result Keeper::Execute(const Command& command) {
  if (command.type == CommandType::kDescribe) return Finish(0, Step::kNone);
  if (State() == KeeperState::kExpired || resetWanted_.load()) return Finish(ESHUTDOWN, Step::kState);
  switch (command.type) {
    case CommandType::kAdopt: return Finish(Adopt(), Step::kOpen);
    case CommandType::kArm: return Arm(command);
    case CommandType::kRelease: return Release();
    case CommandType::kPark: return Park(command);
    case CommandType::kHandOver: return HandOver(command);
    case CommandType::kRetime: return Retime(command);
    default: return Finish(EINVAL, Step::kState);
  }
}

int Keeper::Adopt() {
  if (device_->IsOpen()) return 0;
  const int error = device_->Open();
  if (error == 0 && State() == KeeperState::kIdle) SetState(KeeperState::kOpen);
  return error;
}

// Sets the timeout. If that fails, reopens the device and retries, because the driver may have been unbound and
// rebound. Never pets after the deadline.
Result Keeper::SetTimeout(int32_t* seconds, int64_t deadlineNs) {
  const int32_t wanted = *seconds;
  int error = device_->SetTimeout(seconds);
  if (error != 0) {
    const int failure = device_->Reopen();
    if (!device_->IsOpen()) {
      if (!IsArmed()) SetState(KeeperState::kIdle);
      return Finish(failure, Step::kOpen);
    }
    if (BootNs() >= deadlineNs) return Finish(ETIME, Step::kLease);
    *seconds = wanted;
    if (failure == 0) error = device_->SetTimeout(seconds);
  }
  return Finish(error, Step::kTimeout);
}

// Arms the device. If it is armed but the node has outlived it, arms it again. The current lease then stays in force,
// even if that fails.
Result Keeper::Arm(const Command& command) {
  const auto isAhead = [&] { return command.deadlineNs > BootNs(); };
  if (IsArmed() && !HasOutlived()) return Finish(EALREADY, Step::kState);
  if (IsArmed() && !LeaseRuns()) {
    Expire(kLeaseExpired);
    return Finish(ESHUTDOWN, Step::kState);
  }
  if (!isAhead() || command.deadlineNs > BootNs() + command.leaseNs) return Finish(ETIME, Step::kLease);
  if (const int error = Adopt()) return Finish(error, Step::kOpen);
  int32_t seconds = command.timeoutS;
  // A parked device is petted at the new interval from now on, even if arming it fails below.
  petIntervalNs_ = command.petIntervalNs;
  nextPetNs_ = BootNs() + petIntervalNs_;
  // Setting the timeout pets, and so does Start. Each call may take long, so the lease is checked before both.
  if (!isAhead()) return Finish(ETIME, Step::kLease);
  if (Result set = SetTimeout(&seconds, command.deadlineNs); set.error != 0) return set;
  lastPetNs_.store(BootNs());
  if (seconds != command.timeoutS) return Finish(ERANGE, Step::kRounded);
  if (!isAhead()) return Finish(ETIME, Step::kLease);
  if (const int error = device_->Start()) return Finish(error, Step::kStart);

  nextPetNs_ = BootNs() + petIntervalNs_;
  oldestDueNs_ = nextPetNs_;
  effectiveNs_ = command.effectiveNs;
  timeoutS_ = command.timeoutS;
  if (!IsArmed()) leaseNs_.store(command.deadlineNs);
  NoteWorkingPet();
  SetState(KeeperState::kArmed);
  Extend(command.deadlineNs, command.leaseNs);
  return Finish(0, Step::kNone);
}

Result Keeper::Release() {
  if (IsPetting() && !LeaseRuns()) {
    Expire(kLeaseExpired);
    return Finish(ESHUTDOWN, Step::kState);
  }
  if (device_->IsOpen()) {
    if (const int error = device_->Disarm()) return Finish(error, Step::kDisarm);
  }
  SetState(KeeperState::kIdle);
  leaseNs_.store(0);
  return Finish(0, Step::kNone);
}

// Pets a device without a lease. Either it is a secondary watchdog, and another keeper enforces the lease. Or it cannot
// be stopped although nothing runs here: a long timeout then gives a new agent time to start, and a clean shutdown time
// to finish.
Result Keeper::Park(const Command& command) {
  if (IsArmed()) {
    if (!LeaseRuns()) {
      Expire(kLeaseExpired);
      return Finish(ESHUTDOWN, Step::kState);
    }
    // The lease is over even if the device refuses everything below.
    leaseNs_.store(kNoLease);
    SetState(KeeperState::kParked);
  }
  if (const int error = Adopt()) {
    SetState(KeeperState::kIdle);
    return Finish(error, Step::kOpen);
  }
  int32_t seconds = command.timeoutS;
  const Result set = SetTimeout(&seconds, kNoLease);
  if (set.error == 0) {
    petIntervalNs_ = command.petIntervalNs;
  } else if (State() != KeeperState::kParked) {
    if (!device_->IsOpen()) return set;
    // Its timeout is locked, and it is counting since it was opened.
    petIntervalNs_ = kNsPerSecond / 2;
  }
  nextPetNs_ = BootNs() + petIntervalNs_;
  oldestDueNs_ = nextPetNs_;
  leaseNs_.store(kNoLease);
  SetState(KeeperState::kParked);
  CountPet(device_->Start());
  return Finish(0, Step::kNone);
}

// Sets a longer timeout before this agent exits, because nothing pets the device until the next agent has started.
Result Keeper::HandOver(const Command& command) {
  if (!IsArmed() || HasOutlived()) return Finish(EINVAL, Step::kState);
  if (!LeaseRuns()) {
    Expire(kLeaseExpired);
    return Finish(ESHUTDOWN, Step::kState);
  }
  // The timeout was computed from the lease that was left a moment ago, so it may be too long by now. The formula is
  // that of handOverS in core/fencing/budget.ts.
  const int64_t longestNs = command.timeoutS * (effectiveNs_ / timeoutS_);
  if (BootNs() + 2 * longestNs > leaseNs_.load() + 2 * effectiveNs_) return Finish(ETIME, Step::kLease);
  int32_t seconds = command.timeoutS;
  int error = device_->SetTimeout(&seconds);
  if (error == 0 && seconds > command.timeoutS) error = ERANGE;
  if (error != 0) {
    // Everything stays as it was, and the next agent has only the usual time.
    seconds = timeoutS_;
    device_->SetTimeout(&seconds);
    return Finish(error, Step::kTimeout);
  }
  SetState(KeeperState::kOpen);
  return Finish(0, Step::kNone);
}

// Gives an armed device another timeout, because the fence bound changes. Setting a timeout pets, so the lease is
// checked before each attempt.
Result Keeper::Retime(const Command& command) {
  if (!IsArmed() || HasOutlived()) return Finish(EINVAL, Step::kState);
  if (!LeaseRuns()) {
    Expire(kLeaseExpired);
    return Finish(ESHUTDOWN, Step::kState);
  }
  int32_t seconds = command.timeoutS;
  const int error = device_->SetTimeout(&seconds);
  if (error != 0 || seconds != command.timeoutS) {
    const Result refused = error != 0 ? Finish(error, Step::kTimeout) : Finish(ERANGE, Step::kRounded);
    seconds = timeoutS_;
    if (LeaseRuns()) device_->SetTimeout(&seconds);
    return refused;
  }
  effectiveNs_ = command.timeoutS * (effectiveNs_ / timeoutS_);
  timeoutS_ = command.timeoutS;
  NoteWorkingPet();
  return Finish(0, Step::kNone);
}

Result Keeper::Finish(int error, Step step) {
  Result result{error, step, {}};
  if (!device_->IsOpen()) return result;
  const int failed = device_->Describe(&result.info);
  if (error == 0 && failed != 0) result = {failed, Step::kOpen, {}};
  return result;
}

void Keeper::Notify(uint32_t notice) {
  notices_.fetch_or(notice);
  Signal(noticeFd_);
}

}  // namespace holdfast
