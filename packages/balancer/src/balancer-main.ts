import { setFlagsFromString } from 'node:v8';
import { closeHighDescriptor } from '@limpet/system';
import { enableCompileCache, loadBuiltins } from '@limpet/system/compile-cache';
import { type BalancerIdentity, parseIdentity } from './launch.ts';
import { PortHolder } from './port-holder.ts';

/** The entry of a balancer process, or of the port's holder: `LIMPET_RUN` holds its identity, descriptor 3 is the listening socket. */

const run = parseIdentity(process.env.LIMPET_RUN);
delete process.env.LIMPET_RUN;
if (run === null) {
  process.stderr.write('this file is started by limpet start\n');
  process.exit(2);
}

if (run.role === 'balancer')
  loadBuiltins('child_process diagnostics_channel fs/promises http2 https os perf_hooks timers/promises vm zlib');
// A helper thread frees finished compilations so late that malloc keeps their memory for good.
setFlagsFromString('--no-maglev-destroy-on-background');
enableCompileCache(run.compileCache);

closeHighDescriptor();
process.stdout.on('error', () => {});
process.stderr.on('error', () => {});
// These are meant for the supervisor, and may be sent to all processes of a service. At SIGUSR1, Node would start its debugger.
for (const signal of ['SIGINT', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2']) process.on(signal, () => {});
process.on('SIGTERM', await begin(run));

/** Returns the function for a graceful stop. The balancer is imported on demand, so that a port holder stays small. */
async function begin(me: BalancerIdentity): Promise<() => void> {
  const onEnd = (code: number): never => process.exit(code);
  if (me.role === 'balancer') return (await import('./start.ts')).startBalancer(me, onEnd);
  const holder = new PortHolder(me, onEnd);
  return () => holder.end();
}
