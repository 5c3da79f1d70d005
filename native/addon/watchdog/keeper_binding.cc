#include "keeper_binding.h"

#include <errno.h>
#include <uv.h>

#include <cmath>
#include <memory>
#include <string>

#include "../../common/clock.h"
#include "device_info.h"
#include "keeper.h"

namespace holdfast {
namespace {

// Rounds, so that an instant that was converted to JavaScript and back is the same.
int64_t NsFromMs(const Napi::Value& ms) { return std::llround(ms.ToNumber().DoubleValue() * kNsPerMs); }

double MsFromNs(int64_t ns) { return static_cast<double>(ns) / kNsPerMs; }

Napi::Value ResultToJs(Napi::Env env, const Result& result) {
  Napi::Object out = Napi::Object::New(env);
  out["error"] = Napi::Number::New(env, result.error);
  out["step"] = Napi::Number::New(env, static_cast<int>(result.step));
  out["info"] = InfoToJs(env, result.info);
  return out;
}

class KeeperHandle;

// Watches the keeper's notices from the event loop. It is closed once: either when the KeeperHandle is garbage
// collected or when the event loop ends, whichever comes first.
struct Bell {
  uv_poll_t poll{};
  KeeperHandle* owner = nullptr;
  napi_async_cleanup_hook_handle hook = nullptr;
};

// new Keeper(emulated, path, bell, storeName?). The event loop calls bell(notices, result | undefined).
class KeeperHandle : public Napi::ObjectWrap<KeeperHandle> {
 public:
  static Napi::Function Define(Napi::Env env) {
    return DefineClass(env, "Keeper",
                       {InstanceMethod<&KeeperHandle::Post>("post"), InstanceMethod<&KeeperHandle::Extend>("extend"),
                        InstanceMethod<&KeeperHandle::Reset>("reset"), InstanceMethod<&KeeperHandle::Stats>("stats"),
                        InstanceMethod<&KeeperHandle::LatenessCounts>("lateness")});
  }

  explicit KeeperHandle(const Napi::CallbackInfo& info) : Napi::ObjectWrap<KeeperHandle>(info) {
    const Napi::Env env = info.Env();
    int error = 0;
    const std::string storeName = info[3].IsString() ? info[3].ToString().Utf8Value() : "watchdog";
    keeper_ = Keeper::Start(info[0].ToBoolean(), info[1].ToString().Utf8Value().c_str(), storeName.c_str(), &error);
    if (keeper_ == nullptr) {
      Napi::Error failure = Napi::Error::New(env, "the keeper's thread cannot be started");
      failure.Set("errno", Napi::Number::New(env, error));
      failure.ThrowAsJavaScriptException();
      return;
    }
    // The callback is a property of this object instead of a native reference. It refers to this object, and a cycle
    // through native code would never be garbage collected.
    info.This().As<Napi::Object>()["bell"] = info[2];
    context_ = std::make_unique<Napi::AsyncContext>(env, "holdfast:keeper");
    StartBell(env);
  }

  ~KeeperHandle() override {
    if (bell_ != nullptr) CloseBell(bell_);
    if (keeper_ != nullptr) keeper_->Abandon();
  }

 private:
  void StartBell(Napi::Env env) {
    uv_loop_t* loop = nullptr;
    napi_get_uv_event_loop(env, &loop);
    bell_ = new Bell();
    bell_->owner = this;
    bell_->poll.data = bell_;
    uv_poll_init(loop, &bell_->poll, keeper_->noticeFd());
    uv_poll_start(&bell_->poll, UV_READABLE, OnNotice);
    // The watch alone must not keep the process alive. A command that is being executed does, see Post.
    uv_unref(reinterpret_cast<uv_handle_t*>(&bell_->poll));
    napi_add_async_cleanup_hook(env, OnCleanup, bell_, &bell_->hook);
  }

  // Node aborts if a handle is still open when the event loop ends. The keeper itself continues.
  static void OnCleanup(napi_async_cleanup_hook_handle, void* data) { CloseBell(static_cast<Bell*>(data)); }

  static void CloseBell(Bell* bell) {
    // Already closed by the destructor. The event loop may end before the closing is complete.
    if (bell->owner == nullptr) return;
    bell->owner->bell_ = nullptr;
    bell->owner = nullptr;
    uv_close(reinterpret_cast<uv_handle_t*>(&bell->poll), [](uv_handle_t* handle) {
      Bell* closed = static_cast<Bell*>(handle->data);
      napi_remove_async_cleanup_hook(closed->hook);
      delete closed;
    });
  }

  static void OnNotice(uv_poll_t* poll, int, int) {
    KeeperHandle* self = static_cast<Bell*>(poll->data)->owner;
    if (self != nullptr) self->Ring();
  }

  void Ring() {
    const Napi::Env env = Env();
    const Napi::HandleScope scope(env);
    Result result{};
    const uint32_t notices = keeper_->TakeNotices(&result);
    if (notices == 0) return;
    const bool done = (notices & kNoticeResult) != 0;
    const Napi::Object self = Value();
    napi_value bell = nullptr;
    // There is no callback to call if this object has been garbage collected and awaits its destructor, or if Node is
    // exiting and runs no more JavaScript.
    if (self.IsEmpty() || napi_get_named_property(env, self, "bell", &bell) != napi_ok) return;
    if (done) {
      uv_unref(reinterpret_cast<uv_handle_t*>(&bell_->poll));
      Unref();
    }
    Napi::Function(env, bell).MakeCallback(
        self, {Napi::Number::New(env, notices), done ? ResultToJs(env, result) : env.Undefined()}, *context_);
    if (env.IsExceptionPending()) napi_fatal_exception(env, env.GetAndClearPendingException().Value());
  }

  // post(type, timeoutS, petIntervalMs, deadlineMs, leaseMs, effectiveMs): boolean, false while another command is being executed
  Napi::Value Post(const Napi::CallbackInfo& info) {
    const Command command{static_cast<CommandType>(info[0].ToNumber().Int32Value()), info[1].ToNumber().Int32Value(),
                          NsFromMs(info[2]), NsFromMs(info[3]), NsFromMs(info[4]),
                          NsFromMs(info[5])};
    if (bell_ == nullptr || !keeper_->Post(command)) return Napi::Boolean::New(info.Env(), false);
    // Keeps the process and this object alive until the result arrives.
    uv_ref(reinterpret_cast<uv_handle_t*>(&bell_->poll));
    Ref();
    return Napi::Boolean::New(info.Env(), true);
  }

  // extend(deadlineMs, leaseMs): Extension
  Napi::Value Extend(const Napi::CallbackInfo& info) {
    return Napi::Number::New(info.Env(), static_cast<int>(keeper_->Extend(NsFromMs(info[0]), NsFromMs(info[1]))));
  }

  void Reset(const Napi::CallbackInfo& info) { keeper_->Reset(info[0].ToString().Utf8Value().c_str()); }

  Napi::Value Stats(const Napi::CallbackInfo& info) {
    const Napi::Env env = info.Env();
    const KeeperStats stats = keeper_->Stats();
    Napi::Object out = Napi::Object::New(env);
    out["state"] = Napi::Number::New(env, static_cast<int>(stats.state));
    out["leaseDeadlineMs"] = Napi::Number::New(env, MsFromNs(stats.leaseDeadlineNs));
    out["lastPetMs"] = Napi::Number::New(env, MsFromNs(stats.lastPetNs));
    out["pets"] = Napi::Number::New(env, static_cast<double>(stats.pets));
    out["failedPets"] = Napi::Number::New(env, static_cast<double>(stats.failedPets));
    out["wakeups"] = Napi::Number::New(env, static_cast<double>(stats.wakeups));
    out["resetRequests"] = Napi::Number::New(env, static_cast<double>(stats.resetRequests));
    out["worstLatenessMs"] = Napi::Number::New(env, MsFromNs(stats.worstLatenessNs));
    out["petError"] = Napi::Number::New(env, stats.petError);
    out["resetError"] = Napi::Number::New(env, stats.resetError);
    out["realtime"] = Napi::Boolean::New(env, stats.realtime);
    out["memoryLocked"] = Napi::Boolean::New(env, stats.memoryLocked);
    return out;
  }

  // lateness(): { begun, done }, each { counts, worstMs }, with one count for each bucket of lateness.h
  Napi::Value LatenessCounts(const Napi::CallbackInfo& info) {
    Napi::Object out = Napi::Object::New(info.Env());
    out["begun"] = Counts(info.Env(), keeper_->BegunLate());
    out["done"] = Counts(info.Env(), keeper_->DoneLate());
    return out;
  }

  static Napi::Object Counts(Napi::Env env, const Lateness& lateness) {
    Napi::Float64Array counts = Napi::Float64Array::New(env, Lateness::kBuckets);
    for (size_t bucket = 0; bucket < Lateness::kBuckets; bucket++) {
      counts[bucket] = static_cast<double>(lateness.At(bucket));
    }
    Napi::Object out = Napi::Object::New(env);
    out["counts"] = counts;
    out["worstMs"] = Napi::Number::New(env, MsFromNs(lateness.WorstNs()));
    return out;
  }

  Keeper* keeper_ = nullptr;
  Bell* bell_ = nullptr;
  std::unique_ptr<Napi::AsyncContext> context_;
};

}  // namespace

void InitKeeper(Napi::Env env, Napi::Object exports) { exports["Keeper"] = KeeperHandle::Define(env); }

}  // namespace holdfast
