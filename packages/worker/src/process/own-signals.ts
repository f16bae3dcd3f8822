import { syncBuiltinESMExports } from 'node:module';
import { constants } from 'node:os';

/** Calls `listener` just before the app sends a signal to its own process or process group with `process.kill`. */
export function beforeOwnSignal(listener: (signal: NodeJS.Signals) => void): void {
  const { kill } = process;
  const names = Object.keys(constants.signals) as readonly NodeJS.Signals[];
  process.kill = function killWatched(pid, signal) {
    const isOwn = [process.pid, -process.pid, 0].includes(Number(pid));
    const sent = signal ?? 'SIGTERM';
    const name = isOwn ? names.find((one) => one === sent || constants.signals[one] === sent) : undefined;
    if (name !== undefined) listener(name);
    return kill.call(process, pid, signal);
  };
  syncBuiltinESMExports();
}

/**
 * Whether the app ends itself with this signal, as with `process.exit`, so that its running request may be the cause. SIGKILL does not count:
 * apps send it to themselves to try a kill from outside.
 */
export const isFatal = (signal: NodeJS.Signals): boolean =>
  (signal === 'SIGTERM' || signal === 'SIGINT') && process.listenerCount(signal) === 0;
