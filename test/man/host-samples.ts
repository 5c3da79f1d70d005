/** The samples of the commands that examine a host. The real code judges a simulated one, and words the result. */

import { packageVersion as version } from '../../src/api/version.js';
import { diagnose, type Facts } from '../../src/cli/doctor/checks.js';
import { diagnoseCluster } from '../../src/cli/doctor/cluster.js';
import { renderFindings } from '../../src/cli/doctor/render.js';
import { plain } from '../../src/cli/kit/output.js';
import { renderValidation } from '../../src/cli/watchdog/render.js';
import type { CheckedHost, StatusReport } from '../../src/status/report.js';
import { healthy } from '../fixtures/doctor-facts.js';
import { verdictOf } from '../fixtures/watchdog/validation-world.js';

const shown = (command: string, lines: readonly string[]): string =>
  `${[command, ...lines].join('\n').replaceAll('\t', '    ')}\n`;

/** The agent of node3 is not enabled. */
export function doctorSample(simulated: StatusReport): string {
  // Simulated agents have no version.
  const status = { ...simulated, version, nodes: simulated.nodes.map((node) => ({ ...node, version })) };
  const checked = (name: string, facts: Partial<Facts> = {}): CheckedHost => ({
    node: name,
    state: 'checked',
    findings: diagnose({ ...healthy, status, name, ...facts }).filter(({ nodes }) => nodes.length > 0),
  });
  const hosts = [checked('node2'), checked('node3', { unitState: 'disabled' })];
  return shown('node1# holdfast doctor', renderFindings(diagnoseCluster({ ...healthy, status, hosts }), plain));
}

export async function verdictSample(): Promise<string> {
  const device = { identity: 'i6300ESB timer', driver: 'i6300esb', board: 'QEMU Standard PC', firmware: '1.16.2' };
  const lines = renderValidation({ ...(await verdictOf()), ...device, evidence: [] }, null, plain);
  return shown('node2# holdfast watchdog validate --result', lines);
}
