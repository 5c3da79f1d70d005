import t from 'tap';
import { readDomain } from '../../../../src/host/drivers/libvirt/domain.js';
import { uuid } from '../../../fixtures/drivers/vm-nodes.js';

t.test('a host path is needed whatever its device, and of a file that QEMU creates only the directory', async (t) => {
  for (const [device = '', ...files] of [
    ["<serial type='dev'><source path='/dev/serial/by-id/stick'/></serial>", '/dev/serial/by-id/stick'],
    ["<serial type='file'><source path='/var/log/consoles/a.log'/></serial>", '/var/log/consoles'],
    ["<console type='pty'><source path='/dev/pts/3'/><log file='/srv/logs/a'/></console>", '/srv/logs'],
    ["<rng model='virtio'><backend model='random'>/dev/hwrng</backend></rng>", '/dev/hwrng'],
    ["<input type='evdev'><source dev='/dev/input/event1'/></input>", '/dev/input/event1'],
    ["<channel type='unix'><source mode='connect' path='/srv/a.sock'/></channel>", '/srv/a.sock'],
    ["<memory model='nvdimm'><source><path>/dev/shm/a</path></source></memory>", '/dev/shm'],
    ["<unheard-of><part node='/dev/new'/></unheard-of>", '/dev/new'],
    ["<filesystem><source dir='/srv/a'/><target dir='/in/guest'/></filesystem>", '/srv/a'],
    ["<channel type='unix'><source mode='bind' path='/run/libvirt/qemu/channel/1-a/agent'/></channel>"],
    ["<channel type='unix'><source mode='connect' path='/srv/a.sock'><reconnect enabled='yes'/></source></channel>"],
  ]) {
    const { needs } = readDomain(
      `<domain type='kvm'><name>a</name><uuid>${uuid}</uuid><devices>${device}</devices></domain>`,
    );
    t.same(
      needs.flatMap((each) => each.files),
      files,
      device,
    );
  }
});
