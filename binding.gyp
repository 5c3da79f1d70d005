# Five targets: the addon, and programs for the heartbeat disk, for beacons, for monitoring storage, and for emulating a
# watchdog in tests and labs. See native/README.md.
{
  "target_defaults": {
    "cflags": ["-O2", "-Wall", "-Wextra", "-Wno-missing-field-initializers", "-fvisibility=hidden"],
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
      "include_dirs": ["<!@(node -p \"require('node-addon-api').include\")"],
      "defines": ["NAPI_VERSION=9", "NAPI_DISABLE_CPP_EXCEPTIONS", "NODE_ADDON_API_DISABLE_DEPRECATED", "NODE_API_SWALLOW_UNTHROWABLE_EXCEPTIONS"],
      "ldflags": ["-Wl,-z,now,-z,nodelete"],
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
