/** `holdfast export`: prints the configuration of the cluster. */

import type { ConfigurationDocument } from '../../control/configuration/document.js';
import type { Exported } from '../../control/configuration/export.js';
import { literal, resolved } from '../../control/configuration/references.js';
import { counted } from '../../core/text.js';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { type ExitCode, exitCodes, print, printJson, warn, withProgress } from '../kit/output.js';
import { writeSecretsFile } from './secrets-file.js';
import type { StoredSource } from './stored.js';
import { configurationText } from './toml-writer.js';

export interface ExportOptions extends CommonOptions, StoredSource {
  /** The file that receives the secrets. */
  readonly secrets: string | undefined;
  readonly withSecrets: boolean;
}

const exportMs = 60_000;

export async function exportConfiguration({
  socket,
  json,
  secrets: file,
  withSecrets,
  ...source
}: ExportOptions): Promise<ExitCode> {
  const isStored = source.store !== undefined || source.from !== undefined;
  const exported = isStored
    ? await (await import('./stored.js')).exportStored(source)
    : await withProgress('the configuration', new AgentClient(socket).get('/v1/configuration', {}, exportMs));
  if (file !== undefined) await writeSecretsFile(file, exported.secrets);
  const configuration = withSecrets ? inlined(exported) : exported.configuration;
  if (json) await printJson(configuration);
  else await print(configurationText(configuration, exported.clusterVersion !== undefined));
  if ('isCurrent' in exported && !exported.isCurrent)
    warn('this node is not part of a quorate cluster, so the configuration may be out of date');
  const omitted = file === undefined && !withSecrets ? Object.keys(exported.secrets).length : 0;
  if (omitted > 0)
    warn(`this omits ${counted(omitted, 'secret')}, which a new cluster would need: save them with --secrets FILE`);
  return exitCodes.done;
}

function inlined({ configuration, secrets }: Exported): ConfigurationDocument {
  const inline = (_key: string, value: unknown): unknown =>
    typeof value === 'string' ? literal(resolved(value, (name) => secrets[name])) : value;
  return JSON.parse(JSON.stringify(configuration), inline);
}
