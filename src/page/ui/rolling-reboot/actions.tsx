/** Starts a rolling reboot from its preview, and steers one that is in progress. */

import type { Mutation } from '../../../control/changes/table.js';
import type { RollingRebootStatus } from '../../../status/rolling-reboot/report.js';
import type { Propose, VariantProps } from '../changes/use-changes.js';
import { CheckField } from '../kit/fields.js';
import type { Action } from '../kit/menu.js';

type Start = Mutation<'/v1/cluster/reboot'>;

/** @param nodes empty for all */
export function rebootAction(text: string, nodes: readonly string[], propose: Propose): Action {
  const body = { nodes: [...nodes], ifNeeded: false, allowRestart: [], stopUnmanaged: false };
  return {
    text,
    act: () => void propose({ path: '/v1/cluster/reboot', name: '', body }, { Variants: RebootVariants }),
  };
}

function RebootVariants({ mutations: [first], replace }: VariantProps) {
  if (first?.path !== '/v1/cluster/reboot') return null;
  const { nodes, ifNeeded, allowRestart, stopUnmanaged } = first.body;
  const set = (changes: Partial<Start['body']>): void => replace([{ ...first, body: { ...first.body, ...changes } }]);
  return (
    <div className="stack tight">
      <p>Holdfast evacuates, reboots and checks one node at a time, and pauses at the first problem.</p>
      {nodes.length === 0 && (
        <CheckField label="Only nodes that need a reboot" value={ifNeeded} set={(value) => set({ ifNeeded: value })} />
      )}
      <CheckField
        label="Restart VMs that cannot migrate"
        value={allowRestart === 'all'}
        set={(value) => set({ allowRestart: value ? 'all' : [] })}
      />
      <CheckField
        label="Let unmanaged guests go down with their nodes"
        value={stopUnmanaged}
        set={(value) => set({ stopUnmanaged: value })}
      />
    </div>
  );
}

export function steeringOf({ pause, node }: RollingRebootStatus, propose: Propose): Action[] {
  const resume = (text: string, skip: boolean): Action => ({
    text,
    act: () => void propose({ path: '/v1/cluster/reboot/resume', name: '', body: { skip } }),
  });
  const plain = (text: string, verb: 'pause' | 'cancel'): Action => ({
    text,
    act: () => void propose({ path: `/v1/cluster/reboot/${verb}`, name: '', body: {} }),
  });
  const cancel = plain('Cancel the run', 'cancel');
  if (pause === null) return [plain('Pause', 'pause'), cancel];
  return [resume('Resume', false), ...(node === null ? [] : [resume(`Skip ${node}`, true)]), cancel];
}
