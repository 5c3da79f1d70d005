/** Answers the questions that the checks of a change put to this host. */

import { Inquiries } from '../agent/inquiries.js';
import { type PrecheckingHost, type PrecheckingNode, precheckAnswers } from '../agent/prechecks.js';
import { surveyHere } from '../agent/rolling-reboot/survey.js';
import type { HostQuestion, Sighting } from '../core/protocol/messages.js';
import { inspectDisk } from '../host/heartbeat-disk/inspection.js';
import { heartbeatDiskProblem, sandboxProblem } from '../host/heartbeat-disk/problems.js';
import type { HostMigrationLinks } from '../host/migration/links.js';
import type { CommandRunner } from '../host/os/process.js';
import { isService } from '../host/os/systemd-notify.js';
import type { Clock } from '../ports/clock.js';
import type { ResourceDriver } from '../ports/resource-driver.js';
import type { RebootHost } from '../ports/rolling-reboot.js';

export function createInquiries(
  drivers: ReadonlyMap<string, ResourceDriver>,
  run: CommandRunner,
  incarnation: string,
  clock: Clock,
  self: () => PrecheckingNode & { readonly name: string },
  links: Pick<HostMigrationLinks, 'testNow'>,
  rebootHost: RebootHost,
  managed: Pick<PrecheckingHost, 'services' | 'check' | 'compare'>,
): Inquiries {
  const precheck = precheckAnswers({ drivers, clock, self, ...managed });
  const examine = async (question: HostQuestion): Promise<readonly Sighting[]> => {
    if (question.kind === 'vms') return (await drivers.get('vm')?.vms?.sightingsOf(question.vms)) ?? [];
    if (question.kind === 'precheck') return precheck(question);
    if (question.kind === 'reboot') return surveyHere(rebootHost, self().name, clock);
    if (question.kind === 'migration-links')
      return (await links.testNow()).map(({ node, reason }) => ({ about: node, problem: reason }));
    const { path, clusterName } = question;
    const hidden = isService() ? sandboxProblem(path) : null;
    if (hidden !== null) return [{ about: 'hidden', problem: hidden }];
    const problem = await inspectDisk(run, path, clusterName);
    return problem === null ? [] : [{ about: problem, problem: heartbeatDiskProblem(path, problem) }];
  };
  return new Inquiries({ clock, incarnation, examine });
}
