import type { Option } from '../parsing/option.ts';
import { duration, paths, sizeOrAny, toggle, whole } from '../parsing/option-readers.ts';

/** How the processes of the app begin, are looked after and end. Sizes are bytes, times milliseconds. */
export interface LifecycleSettings {
  readonly watch: boolean;
  readonly watchIgnore: readonly string[];
  readonly maxMemory: number;
  readonly waitReady: boolean;
  readonly startTogether: boolean;
  readonly killTimeout: number;
  readonly inspect: boolean;
  readonly inspectPort: number;
}

const second = 1000;
const mib = 1024 ** 2;

/** The part of the options table that people coming from pm2 look for first. */
export const lifecycleOptions: { readonly [K in keyof LifecycleSettings]: Option<LifecycleSettings[K]> } = {
  watch: {
    reader: toggle,
    byDefault: 'false',
    means:
      'Restarts the nodes one after the other when a file of the app changes: code, JSON and .env files of its package, but for node_modules, the run directory and what a dot hides. You stay signed in. A file that does not parse leaves what runs as it is.',
    effect: 'Set: for work on the app. It needs two nodes.',
  },
  watchIgnore: {
    reader: paths,
    byDefault: '',
    means: 'File or folder whose changes do not count for --watch; may be repeated.',
    effect: 'Name what the app itself writes, or each of its writes restarts the nodes.',
  },
  maxMemory: {
    reader: sizeOrAny(32 * mib, 1024 * 1024 * mib),
    byDefault: '0',
    means:
      'A node whose process uses more memory is drained and started anew, one at a time, and no request or session is lost.',
    effect: 'Lower: leaks are cut shorter. A node that is above it again soon is left alone, and that is said.',
  },
  waitReady: {
    reader: toggle,
    byDefault: 'false',
    means: "A node counts as ready when it listens and has called process.send('ready'), as with pm2's wait_ready.",
    effect: 'Set: an app can warm up first. Unset: it is ready when it listens, and process.send is not there.',
  },
  startTogether: {
    reader: toggle,
    byDefault: 'false',
    means:
      'All nodes run the code of the app at once. Unset, one node starts first and the others when it is ready, so that database migrations and first-run files are made once.',
    effect: 'Set: an app that takes long to start is complete sooner; its start-up code runs several times at once.',
  },
  killTimeout: {
    reader: duration(100, 60 * second),
    byDefault: '2s',
    means:
      'What the app may take for its own end: from SIGTERM, which it gets after its last request, until it is killed.',
    effect: 'Longer: more time to close databases and queues; a stop of the cluster may take longer by as much.',
  },
  inspect: {
    reader: toggle,
    byDefault: 'false',
    means: 'Opens the debugger of each node on 127.0.0.1: n1 on --inspect-port, n2 on the next one, and so on.',
    effect: 'Set: whoever can reach these ports can run code in the app.',
  },
  inspectPort: {
    reader: whole(1024, 65_279),
    byDefault: '9229',
    means: "Port of n1's debugger, with --inspect.",
    effect: 'A second cluster with debuggers needs others.',
  },
};
