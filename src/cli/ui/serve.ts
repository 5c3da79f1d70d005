/** Serves the page to a local browser until Ctrl-C, and prints how to open it. */

import { hostname, userInfo } from 'node:os';
import { PageServer, type PageServerOptions, readPage } from '../../api/page-server.js';
import { HoldfastError } from '../../core/errors.js';
import { defaultPorts } from '../kit/command-line.js';
import { shellWord } from '../kit/format.js';
import { type ExitCode, exitCodes, output, paintFor, print, printJson } from '../kit/output.js';

export interface UiOptions {
  readonly json: boolean;
  readonly port: number | undefined;
}

export async function serve(
  { json, port }: UiOptions,
  intro: string,
  options: Pick<PageServerOptions, 'kind' | 'maxBodyBytes' | 'answer'>,
): Promise<ExitCode> {
  let links = 0;
  const onLink = (link: string): void => {
    const tunnel = tunnelTo(new URL(link).port);
    const first = `${intro}\n\n  ${link}\n\nIf your browser is on another computer, first run there:\n\n  ${tunnel}\n`;
    if (json) void printJson({ link, tunnel });
    else void print(++links === 1 ? first : `That link has been used. For another browser:\n\n  ${link}\n`);
  };
  const server = await PageServer.start({
    ...options,
    html: await readPage(),
    port: port ?? defaultPorts[options.kind === 'simulator' ? 'simulator' : 'live'],
    isPortOptional: port === undefined,
    onLink,
  });
  if (!json) output.stderr.write(`${paintFor(output.stderr)('faint', 'Press Ctrl-C to quit.')}\n`);
  await new Promise<void>((resolve) => {
    process.once('SIGINT', () => resolve()).once('SIGTERM', () => resolve());
  });
  await server.close();
  return exitCodes.done;
}

/** Names this host as the user has reached it, if that was by ssh. */
function tunnelTo(port: string): string {
  const { SSH_CONNECTION = '', SUDO_USER } = process.env;
  const [, , host = hostname(), sshPort = '22'] = SSH_CONNECTION.split(' ');
  const login = shellWord(`${SUDO_USER ?? userName()}@${host}`);
  return `ssh -N${sshPort === '22' ? '' : ` -p ${shellWord(sshPort)}`} -L ${port}:127.0.0.1:${port} ${login}`;
}

function userName(): string {
  try {
    return userInfo().username;
  } catch {
    // The user id has no name, as in some containers.
    return 'USER';
  }
}

export function unknownRequest(): HoldfastError {
  return new HoldfastError('HF_NOT_FOUND', 'the page requested something that does not exist: reload it');
}
