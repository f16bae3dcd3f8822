import { once } from 'node:events';
import { becomeUser, problemOf } from '../machine/machine.ts';
import { type StageMessage, type StageRequest, stageSite } from './stage.ts';

/*
 * Root starts this process, which gives up root's rights only when it has loaded its code. So the service's user need not be able to read
 * this Limpet. The kernel lets nobody but root trace such a process, so root can believe its answer.
 */

/** How long a dump has to end, when root's process is gone. */
const endMs = 15_000;

const send = (message: StageMessage): Promise<unknown> => new Promise((resolve) => process.send?.(message, resolve));

const abort = new AbortController();
for (const event of ['disconnect', 'SIGTERM'])
  process.on(event, () => {
    abort.abort();
    setTimeout(() => process.exit(1), endMs);
  });

const [request] = (await once(process, 'message')) as [StageRequest];
becomeUser(request.account);
await stageSite(request, (line) => void send({ line }), abort.signal).then(
  (staged) => send({ staged }),
  (error: unknown) => send({ error: problemOf(error) }),
);
process.exit(0);
