# Five targets: the addon, and programs for the heartbeat disk, for beacons, for monitoring storage, and for emulating a
# watchdog in tests and labs. See native/README.md.
{
  "target_defaults": {
    "cflags": [
      "-O2", "-Wall", "-Wextra", "-Wno-missing-field-initializers", "-fvisibility=hidden",
      # Debian's hardening flags. They are spelled out because npm also builds this where there is no dpkg-buildflags.
      "-fstack-protector-strong", "-fstack-clash-protection", "-Wformat", "-Werror=format-security", "-fPIC",
      # Some compilers predefine the macro, and warn of a second definition.
      "-U_FORTIFY_SOURCE", "-D_FORTIFY_SOURCE=2"
    ],
    # The keeper also depends on `now`: it must never wait for the dynamic linker.
    "ldflags": ["-Wl,-z,relro,-z,now"],
    "conditions": [
      ["target_arch=='x64'", {"cflags": ["-fcf-protection"]}],
      ["target_arch=='arm64'", {"cflags": ["-mbranch-protection=standard"]}]
    ],
    "target_conditions": [["_type=='executable'", {"ldflags": ["-pie"]}]],
    "cflags_cc": ["-std=c++17"],
    "cflags_cc!": ["-std=gnu++17", "-std=gnu++20"]
  },
  "targets": [
    {
      "target_name": "holdfast",
      "sources": [
        "native/addon/addon.cc",
        "native/addon/corosync/corosync.cc",
        "native/addon/corosync/channel.cc",
        "native/addon/corosync/configuration.cc",
        "native/addon/corosync/cpg.cc",
        "native/addon/corosync/errors.cc",
        "native/addon/corosync/quorum.cc",
        "native/addon/corosync/session.cc",
        "native/addon/corosync/thread.cc",
        "native/addon/watchdog/descriptor_store.cc",
        "native/addon/watchdog/device_binding.cc",
        "native/addon/watchdog/emulated_device.cc",
        "native/common/emulator_client.cc",
        "native/addon/watchdog/emulator_query.cc",
        "native/addon/watchdog/keeper.cc",
        "native/addon/watchdog/keeper_binding.cc",
        "native/addon/watchdog/keeper_memory.cc",
        "native/addon/watchdog/kernel_device.cc",
        "native/addon/spawn.cc",
        "native/addon/system.cc"
      ],
      # A Node whose libuv is a shared library has uv.h beside its own headers.
      "include_dirs": ["<!@(node -p \"require('node-addon-api').include\")", "<(node_root_dir)/include"],
      "defines": ["NAPI_VERSION=9", "NAPI_DISABLE_CPP_EXCEPTIONS", "NODE_ADDON_API_DISABLE_DEPRECATED", "NODE_API_SWALLOW_UNTHROWABLE_EXCEPTIONS"],
      "ldflags": ["-Wl,-z,nodelete"],
      "libraries": ["-lcpg", "-lquorum", "-lvotequorum", "-lcmap"]
    },
    {
      "target_name": "holdfast-disk",
      "type": "executable",
      "sources": [
        "native/heartbeat_disk/connection.cc",
        "native/heartbeat_disk/disk.cc",
        "native/heartbeat_disk/layout.cc",
        "native/heartbeat_disk/main.cc",
        "native/heartbeat_disk/prepare.cc",
        "native/heartbeat_disk/server.cc"
      ]
    },
    {
      "target_name": "holdfast-beacon",
      "type": "executable",
      "sources": ["native/beacon/main.cc", "native/beacon/port.cc", "native/beacon/session.cc"]
    },
    {
      "target_name": "holdfast-probe",
      "type": "executable",
      "sources": [
        "native/storage_probe/ceph.cc",
        "native/storage_probe/main.cc",
        "native/storage_probe/storage.cc"
      ]
    },
    {
      "target_name": "watchdog-emulator",
      "type": "executable",
      "sources": [
        "native/common/emulator_client.cc",
        "native/emulator/control.cc",
        "native/emulator/device.cc",
        "native/emulator/event_log.cc",
        "native/emulator/machine.cc",
        "native/emulator/main.cc",
        "native/emulator/server.cc"
      ]
    }
  ]
}
