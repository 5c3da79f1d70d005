/** Opens the status socket of holdfastd. */

import type { Logger } from 'pino';
import { createStatusServer, type StatusServer } from '../api/status-server.js';
import type { AgentControl } from '../control/control.js';
import { HoldfastError } from '../core/errors.js';
import { AdminGroup } from '../host/os/admin-group.js';
import type { Native } from '../host/os/native.js';
import { UserNames } from '../host/os/user-names.js';

import type { Basics } from './adapters.js';

const socketRetryMs = 5_000;

export async function serve(control: AgentControl, { config, native, log }: Basics): Promise<StatusServer> {
  const adminGroup = new AdminGroup(config.adminGroup, { log });
  const userNames = new UserNames();
  const server = createStatusServer({
    socketPath: config.socket,
    control,
    clientCredentials: (fd) => clientCredentials(native, fd),
    userName: (uid) => userNames.nameOf(uid),
    get adminGid() {
      return adminGroup.gid;
    },
    log,
  });
  await openSocket(server, log);
  return server;
}

/**
 * Opens the status socket, and retries in the background if that fails. This node's resources depend on its agent, not
 * on the socket: if the agent exited here, the watchdog would reset the node.
 * @throws HF_EXISTS if another agent runs on this node
 */
async function openSocket(server: StatusServer, log: Logger): Promise<void> {
  try {
    await server.listen();
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code === 'HF_EXISTS') throw error;
    log.error(
      { err: error },
      `'holdfast' cannot reach this agent, which keeps running without its socket: ${error.message}`,
    );
    const timer = setInterval(() => {
      server.listen().then(
        () => {
          clearInterval(timer);
          log.info({}, "the status socket is open: 'holdfast' can reach this agent again");
        },
        () => undefined,
      );
    }, socketRetryMs);
    timer.unref();
  }
}

function clientCredentials(native: Native, fd: number): { pid: number; uid: number; gid: number } {
  const credentials = native.peerCredentials(fd);
  if (typeof credentials === 'number') {
    throw new Error(`the credentials of a client cannot be read (SO_PEERCRED, errno ${credentials})`);
  }
  return credentials;
}
