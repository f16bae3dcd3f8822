import { setFlagsFromString } from 'node:v8';
import { type BalancerIdentity, parseIdentity } from './identity.ts';
import { PortHolder } from './port-holder.ts';

/** The entry of a balancer process, or of the port's holder: `LIMPET_RUN` says who it is, descriptor 3 is the listening socket. */

// What is made for a request lives as long as the request. V8 comes to believe otherwise in the first busy seconds, makes such
// objects among the old ones from then on, and what they refer to cannot be collected cheaply any more: a quarter of the time.
setFlagsFromString('--no-allocation-site-pretenuring');
// Buffers are freed here, not by a helper thread: on busy processors it comes late, and they pile up (decision 0127).
setFlagsFromString('--no-concurrent-array-buffer-sweeping');

const run = parseIdentity(process.env.LIMPET_RUN);
delete process.env.LIMPET_RUN;
if (run === null) {
  process.stderr.write('this file is started by limpet start\n');
  process.exit(2);
}
process.stdout.on('error', () => {});
process.stderr.on('error', () => {});
// Detached from the terminal, a hang-up or Ctrl-C is meant for the supervisor.
process.on('SIGINT', () => {});
process.on('SIGHUP', () => {});
process.on('SIGTERM', await begin(run));

/** Gives what ends it in good order. A holder has little to do and loads little. */
async function begin(me: BalancerIdentity): Promise<() => void> {
  const onEnd = (code: number): never => process.exit(code);
  if (me.role === 'balancer') return (await import('./process.ts')).startBalancer(me, onEnd);
  const holder = new PortHolder(me, onEnd);
  return () => holder.end();
}
