import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import {
  createHomeTest,
  createRank,
  formatAddress,
  LimpetError,
  parseReplayables,
  parseSessionId,
  sessionLimitsDefault,
  sipKey,
} from '@limpet/core';
import { contract, loadedFrom, type Runtime, runtimeSymbol, version } from '@limpet/session';
import { Admission } from './admission.ts';
import { DoorPath } from './app-door.ts';
import type { Front } from './app-server.ts';
import { type Control, connectControl } from './control.ts';
import { leaveDeathNote } from './death-note.ts';
import { DrillDoor } from './drill-door.ts';
import { openExternalStore } from './external-stores.ts';
import { findSession } from './find-session.ts';
import { findHeaviest } from './heaviest.ts';
import { yieldToLoops } from './helper-threads.ts';
import { LastAnswer } from './last-answer.ts';
import { patchListen } from './listen-patch.ts';
import { openLogStore } from './log-store.ts';
import { createMint } from './mint.ts';
import { Notes } from './notes.ts';
import { followFiles, OverwrittenFiles } from './overwritten-files.ts';
import { shareDatagramPorts } from './own-datagrams.ts';
import { outliveFullDisk } from './own-output.ts';
import { OwnPorts } from './own-port.ts';
import { AppPeers } from './peers.ts';
import { Placement } from './placement.ts';
import { Readiness } from './readiness.ts';
import { startReports } from './reports.ts';
import type { Run } from './run.ts';
import { Running } from './running.ts';
import { Stopper } from './stop.ts';
import type { StoreOptions, WorkerStore } from './store.ts';
import { ViewFeed } from './view-feed.ts';
import { WebSockets } from './websockets.ts';

/** The supervisor listens before it starts anyone: an answer that takes longer will not come. */
const welcomeMs = 10_000;
/** What running requests get when a worker without a supervisor is told to stop. */
const orphanGraceMs = 10_000;
/** How long a flush waits for requests that still run. */
const flushIdleMs = 1_000;
/** How long the app may go on opening servers before the first one is taken for the app's. */
const graceMs = 300;

/** Makes a worker of this process. Resolves when the app may run; ends the process when there is no supervisor. */
export async function startWorker(run: Run): Promise<void> {
  yieldToLoops();
  // The supervisor follows files, but an operator may have given pipes: a reader that is gone must not end the worker.
  process.stdout.on('error', () => {});
  process.stderr.on('error', () => {});
  outliveFullDisk();
  refuseSecondCopy();
  const views = new ViewFeed();
  const running = new Running();
  const webSockets = new WebSockets();
  const door = new DoorPath(run);
  const stopper = new Stopper(door, running, webSockets);
  leaveDeathNote(
    run,
    () => running.list(),
    () => stopper.stopping,
  );
  const orphaned = (): void => void stopper.stopAlone(orphanGraceMs);
  const control = await connectControl(run, views, { version, welcomeMs, orphaned }).catch(endWithout);
  const { welcome } = control;
  const { store, rank } = await openStore(run, control, views, running);
  const { node, incarnation } = run;
  const { deadlineMs, cookieName, headerName, secureCookie } = welcome;
  let hasSessions = false;
  const peers = new AppPeers(run, views);
  const admission = new Admission({
    node,
    incarnation,
    views,
    engine: store.engine,
    rank,
    running,
    replayable: parseReplayables(welcome.replayable ?? []),
    deadlineMs,
    lastAnswer: new LastAnswer({ engine: store.engine, cookieName, secureCookie }),
    webSockets,
    hasSessions: () => hasSessions,
  });
  const placement = new Placement(views, rank, (req) => admission.contextOf(req));
  const runtime: Runtime = {
    contract,
    version,
    path: loadedFrom,
    node,
    engine: store.engine,
    cookieName,
    headerName,
    secureCookie,
    endAll: (attribute, value) => store.endAll(attribute, value),
    sizeLimits: welcome.sessionLimits ?? sessionLimitsDefault,
    noteSessions: () => {
      hasSessions = true;
    },
    contextOf: (req) => admission.contextOf(req),
    peers,
    ids: () => [...store.sessions.ids()].filter((id) => id !== null),
    placement: (req) => placement.of(req),
    diedAgoMs: (node) => placement.diedAgoMs(node),
  };
  Object.defineProperty(globalThis, runtimeSymbol, { value: runtime });
  stopper.watch(
    admission,
    () => control.connected,
    orphanGraceMs,
    () => store.flush(),
  );
  control.onMessage((message) => {
    if (message.kind === 'flush') void flush(store, running, control);
    if (message.kind === 'heaviest') {
      const { kind, sequence, count } = message;
      void findHeaviest(store.sessions, count)
        .catch(() => [])
        .then((sessions) => control.send({ kind, sequence, sessions }));
    }
    if (message.kind === 'find') {
      const { sequence, name } = message;
      void findSession(store.sessions, name)
        .catch(() => null)
        .then((session) => control.send({ kind: 'found', sequence, session }));
    }
    if (message.kind === 'stop') {
      const last = message.flushes ? () => store.flush() : () => store.leave();
      void stopper.stop(message.graceMs, { ...message, last });
    }
  });
  const notes = new Notes();
  const note = (text: string): void => {
    notes.add(text);
    // Into the node's own output, where the app says on which port it listens.
    process.stdout.write(`limpet: ${text}\n`);
  };
  const readiness = new Readiness(
    welcome.waitReady === true,
    () => void control.send({ kind: 'ready', notes: notes.all }),
  );
  // Not heard between two supervisors: every one is told when it welcomes this worker. One that was told to end by a
  // former supervisor is ready for nothing: it must not join.
  control.onWelcome(() => {
    if (!stopper.stopping) readiness.repeat();
  });
  const ports = {
    sockets: run.sockets,
    note(text: string) {
      note(text);
      readiness.repeat();
    },
  };
  const ownPorts = new OwnPorts(ports);
  shareDatagramPorts(ports);
  followFiles(
    new OverwrittenFiles((file) => {
      if ((views.current?.ring.length ?? 0) > 1) tellOnce(run.sockets, file);
    }),
  );
  stopper.beforeStop(() => ownPorts.close());
  const listener = patchListen({
    door,
    front: frontOf(admission, welcome.drillDoor, formatAddress({ id: node, incarnation })),
    port: readPort(process.env.PORT),
    graceMs,
    note,
    ownPorts,
    chosen: (server) => {
      stopper.serves(server);
      readiness.listens();
    },
    refused: ({ code, message }) => control.send({ kind: 'failed', code, message }),
  });
  control.onMessage((message) => {
    if (message.kind !== 'renew-sockets' || stopper.stopping) return;
    for (const part of [listener, peers]) {
      part.renew().catch((error: unknown) => note(`a deleted socket of this node cannot be made anew: ${error}`));
    }
  });
  // The link keeps no process alive, and one that waits has nothing else to do.
  const alive = setInterval(() => {}, 60_000);
  await control.mayRun;
  clearInterval(alive);
}

/** The drill's own operations stand before the app only where the supervisor has said so. */
const frontOf = (admission: Admission, token: string | undefined, address: string): Front =>
  token === undefined ? admission : new DrillDoor(admission, token, address);

async function openStore(run: Run, control: Control, views: ViewFeed, running: Running) {
  const { welcome } = control;
  const [rankKey, macKeys] = [sipKey(welcome.rankKey), welcome.macKeys.map(sipKey)];
  const rank = createRank(rankKey);
  let reportDone: StoreOptions['done'] = () => {};
  const options: StoreOptions = {
    run,
    welcome,
    views,
    mint: createMint(run.node, createHomeTest(rankKey), macKeys, () => views.current),
    parse: (text) => parseSessionId(text, macKeys),
    done: (view, took) => reportDone(view, took),
  };
  const { sessionLog } = welcome;
  const store = sessionLog === undefined ? await openExternalStore(options) : openLogStore(options, sessionLog, rank);
  reportDone = startReports(control, views, store, running);
  return { store, rank };
}

/** At a full stop, requests that still run have no client any more, and get a moment to commit. */
async function flush(store: WorkerStore, running: Running, control: Control): Promise<void> {
  await running.idle(flushIdleMs);
  control.send({ kind: 'flushed', ...(await store.flush()) });
}

/** One line in the life of a cluster: the node that makes the mark says it. */
function tellOnce(sockets: string, file: string): void {
  try {
    closeSync(openSync(join(sockets, 'overwritten'), 'wx'));
  } catch {
    return;
  }
  const what = `${file} is written by several processes, each over what the others wrote, and records are lost`;
  process.stdout.write(`limpet: ${what}: see docs/several-processes.md, or start with --nodes 1\n`);
}

function refuseSecondCopy(): void {
  const present: unknown = Reflect.get(globalThis, runtimeSymbol);
  if (present === undefined) return;
  throw new LimpetError('LIMPET_TWO_COPIES', { runtime: (present as Runtime).path, app: loadedFrom });
}

function endWithout(error: unknown): never {
  process.stderr.write(`${error instanceof LimpetError ? `${error.code}: ${error.message}` : String(error)}\n`);
  process.exit(1);
}

function readPort(text: string | undefined): number | null {
  const port = Number(text);
  return Number.isInteger(port) && port > 0 ? port : null;
}
