import type { IncomingMessage } from 'node:http';
import type { Welcome } from '@limpet/config';
import type { KillSignal, LimpetError } from '@limpet/core';
import type { ProcessGroup } from '@limpet/system';
import { enableCompileCache } from '@limpet/system/compile-cache';
import { consumeIdentity } from './control/identity.ts';
import { withNextCache } from './next/command-variables.ts';

/** What the relay of `--as-is` needs beyond what an ordinary app has. */
export interface RelayWorker {
  readonly settings: Pick<Welcome, 'appPort' | 'deadlineMs' | 'ownEndMs' | 'killSignal'>;
  /** The processes of the command. */
  readonly group: ProcessGroup;
  /** The variables of the app, which the command gets. */
  readonly environment: NodeJS.ProcessEnv;
  /** Limpet shows each text once for all nodes. */
  warn(text: string): void;
  /** Ends a start with this reason. */
  fail(error: LimpetError): void;
  /** Gives a request that the command has not got back to the balancer. With `mayRetry`, that sends it again, whatever its method. */
  giveBack(req: IncomingMessage, mayRetry: boolean): void;
  /** Whether the balancer sends this request again, after an attempt that may have run. */
  isRetry(req: IncomingMessage): boolean;
  /** Ends a request that has run and got no response. The balancer responds with 502, and does not send it again. */
  failRequest(req: IncomingMessage): void;
  /** At a planned end, `end` is called after the last request. The worker exits when it resolves. */
  onPlannedEnd(end: (signal: KillSignal, limitMs: number) => Promise<void>): void;
  /** Ends the worker as the command has ended. The requests that still run are the suspects of a crash. */
  die(code: number, signal: NodeJS.Signals | null): void;
}

/** Turns this process into a worker, as the preload does for an app. Resolves when the command may run. */
export async function startRelayWorker(): Promise<RelayWorker> {
  const run = consumeIdentity(process.env);
  if (run?.command === undefined) throw new Error('only limpet start --as-is runs the relay');
  enableCompileCache(run.compileCache);
  const [{ startWorker }, { isRetry, refuseRequest }] = await Promise.all([
    import('./start.ts'),
    import('./admission/worker-request.ts'),
  ]);
  const { control, admission, stopper, group, writeCrashReport } = await startWorker(run);
  if (group === null) throw new Error('broken invariant: a relay without a process group');
  const variables = { ...process.env, ...run.command.variables };
  const runDir = process.env.LIMPET_SERVICE_NAME && run.runDir;
  return {
    settings: control.welcome,
    group,
    environment: runDir ? withNextCache(variables, process.cwd(), runDir) : variables,
    warn: (text) => void control.send({ kind: 'warning', text }),
    fail({ code, message }) {
      control.send({ kind: 'failed', code, message });
      // The supervisor may see the exit before it has read the message.
      process.stderr.write(`${code}: ${message}\n`);
      setImmediate(() => process.exit(1));
    },
    giveBack: (req, mayRetry) => refuseRequest(req, { status: mayRetry ? 421 : 503, verdict: 'not-executed' }),
    isRetry,
    failRequest: (req) => refuseRequest(req, { status: 502, verdict: 'unknown' }),
    onPlannedEnd(end) {
      stopper.endCommand = end;
    },
    die(code, signal) {
      admission.stop();
      // The refusals, and what the command has sent last, leave first.
      setImmediate(() => {
        writeCrashReport(code, signal);
        process.exit(code);
      });
    },
  };
}
