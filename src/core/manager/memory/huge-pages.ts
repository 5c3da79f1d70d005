/** Which VMs live in a node's pools of huge pages, and how much of each pool the managed ones may use. */

import type { PlacementPool } from '../../placement/pools.js';
import type { NodeReport } from '../../protocol/messages.js';
import type { ClusterState, ServiceRecord } from '../../state/cluster-state.js';
import { bytesPerMiB, type HugePagePool, type NodeLoad } from '../../state/load.js';
import { mayRun } from '../../state/service-states.js';
import type { ManagerInput } from '../input.js';

/** In KiB. Null: its memory is not all in huge pages of one size. */
type PageSize = number | 'default' | null;

/** Records never change, and every round asks for each. */
const pageSizes = new WeakMap<ServiceRecord, PageSize>();

/** Reads libvirt's XML. A stored setting would miss edits, and the VMs that earlier releases have added. */
export function pageSizeIn(definition: string): PageSize {
  const backing = /<memoryBacking>.*?<\/memoryBacking>/s.exec(definition)?.[0];
  if (!backing?.includes('<hugepages')) return null;
  const pages = backing.match(/<page\s[^>]*/g) ?? [];
  if (pages.length === 0) return 'default';
  const [size, ...others] = new Set(pages.map(sizeKiBOf));
  const cells = pages.reduce((sum, page) => sum + cellsOf(page), 0);
  return size && others.length === 0 && cells >= (definition.match(/<cell\s/g)?.length ?? 0) ? size : null;
}

function sizeKiBOf(page: string): number {
  const unit = /unit=.(\w)/.exec(page)?.[1]?.toUpperCase() ?? 'K';
  return Number(/size=.(\d+)/.exec(page)?.[1]) * 1024 ** 'KMG'.indexOf(unit);
}

/** Counts the guest's NUMA cells that have these pages. */
function cellsOf(page: string): number {
  const ranges = /nodeset=.([\d,-]+)/.exec(page)?.[1]?.split(',');
  const sizes = ranges
    ?.map((range) => range.split('-').map(Number))
    .map(([first = 0, last = first]) => last - first + 1);
  return sizes?.reduce((sum, size) => sum + size) ?? Number.POSITIVE_INFINITY;
}

/** Without such a pool, a VM counts as ordinary: a hook may reserve its pages, or else the node reports an obstacle. */
export function poolFor(resource: ServiceRecord | undefined, { hugePages }: NodeLoad): HugePagePool | undefined {
  if (hugePages === undefined || resource === undefined) return undefined;
  if (!pageSizes.has(resource)) pageSizes.set(resource, pageSizeIn(resource.definition));
  const size = pageSizes.get(resource);
  return hugePages.find(({ pageKiB, isDefault }) => (size === 'default' ? isDefault : size === pageKiB));
}

/** Returns undefined if the node has none. */
export function poolsOf({ state, loads }: ManagerInput, nodeId: number): PlacementPool[] | undefined {
  const report = loads.get(nodeId);
  return report?.node.hugePages?.map((pool) => {
    const holds = (sid: string): boolean => poolFor(state.services[sid], report.node) === pool;
    let usable: number | undefined;
    const usableBytes = (): number => {
      usable ??= Math.min(pool.bytes, pool.freeBytes + measuredBytes(state, nodeId, report, holds));
      return usable;
    };
    return { canGrow: pool.canGrow, holds, usableBytes };
  });
}

/** Returns what managed VMs had taken from a pool when it was measured. QEMU takes all its pages at the start. */
function measuredBytes(
  { services }: ClusterState,
  nodeId: number,
  report: NodeReport,
  holds: PlacementPool['holds'],
): number {
  const reported = new Map(report.services.map(({ sid, maxMemoryBytes }) => [sid, maxMemoryBytes]));
  let bytes = 0;
  for (const resource of Object.values(services)) {
    const { sid, state, running, memoryMiB } = resource;
    const hasRun = resource.nodeId === nodeId && mayRun(state) && (running || state !== 'started');
    if ((hasRun || reported.has(sid)) && state !== 'ignored' && holds(sid))
      bytes += memoryMiB * bytesPerMiB || (reported.get(sid) ?? 0);
  }
  return bytes;
}

/** Returns the size of all pools together. */
export function hugePageBytes({ hugePages }: NodeLoad): number {
  return hugePages?.reduce((sum, { bytes }) => sum + bytes, 0) ?? 0;
}
