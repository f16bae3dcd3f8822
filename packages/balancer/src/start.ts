import { listenFd, lowerHelperPriority, redirectFd } from '@limpet/system';
import { Balancer } from './balancer.ts';
import type { BalancerIdentity } from './launch.ts';
import { createLog } from './log/log.ts';
import { releaseAfterLoad } from './release-memory.ts';
import { warmUp } from './warm-up.ts';

/** An uncaught error with one of these codes affects only one connection. See also connection/exceptions.ts. */
const harmless = new Set(['ECONNRESET', 'EPIPE', 'ECONNABORTED', 'ERR_STREAM_DESTROYED', 'ERR_STREAM_WRITE_AFTER_END']);

/** Runs a balancer in this process, and returns the function for a graceful stop. */
export function startBalancer(
  { name, incarnation, sockets }: BalancerIdentity,
  onEnd: (code: number) => void,
): () => void {
  lowerHelperPriority();
  const log = createLog();
  process.on('uncaughtException', (error: NodeJS.ErrnoException) => {
    log.error({ err: error }, 'uncaught error');
    if (!harmless.has(error.code ?? '')) process.exit(1);
  });
  const balancer = new Balancer({
    name,
    incarnation,
    sockets,
    listen: { fd: listenFd },
    redirect: { fd: redirectFd },
    log,
    onWelcome: (welcome) => {
      // Nothing waits for the warm-up, and its failure affects only speed.
      // A site that sleeps has few visitors, and its first one would wait for it.
      if (welcome.hasNodes && welcome.sleepAfterMs == null)
        warmUp(welcome).catch((err: unknown) => log.debug({ err }, 'the warm-up has failed'));
    },
    onReading: releaseAfterLoad(),
    onEnd,
  });
  process.on('exit', () => balancer.closeLogs());
  for (const signal of ['SIGUSR1', 'SIGUSR2']) process.on(signal, () => balancer.closeLogs());
  return () => balancer.stop();
}
