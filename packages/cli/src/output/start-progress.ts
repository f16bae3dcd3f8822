import { basename } from 'node:path';
import { count, formatAge, formatTimeLeft } from '@limpet/cli-base/terminal/units';
import type { Settings } from '@limpet/config';
import type { ClusterEvent } from '@limpet/supervisor';
import { countNodes } from './format-banner.ts';

/** A start that takes longer prints its progress. */
const printMs = 1_000;

const hintAfterMs = 4_000;
const reminderMs = 10_000;

const backgroundHint =
  "a program that never listens, such as a queue worker, cannot be a node. Run it beside the site with --job 'node worker.js': see docs/jobs.md";
const backgroundNames = /worker|queue|job|cron|consumer|scheduler|bot\b/i;

/**
 * Returns a listener for events, which says what Limpet waits for if no worker is ready after a few seconds. `hasLimit`: the owner has set
 * `--ready-timeout`, so it also counts that down.
 */
export function hintWhenNotReady(
  {
    waitReady,
    readyPath,
    readyTimeout,
    asIs,
    appPort,
  }: Pick<Settings, 'waitReady' | 'readyPath' | 'readyTimeout'> & Partial<Pick<Settings, 'asIs' | 'appPort'>>,
  hasLimit: boolean,
  appFile: string,
  print: (line: string) => void,
): (event: ClusterEvent) => void {
  const port = appPort ? `port ${appPort}` : 'the port that it gets in $PORT';
  const what = [
    asIs ? `listens on ${port}` : 'calls listen(process.env.PORT) on an HTTP server',
    ...(waitReady ? ["calls process.send('ready')"] : []),
    ...(readyPath === null ? [] : [`responds to ${readyPath} without an error`]),
  ].join(' and ');
  const limit = hasLimit
    ? `, for ${formatAge(readyTimeout)} at most (--ready-timeout)`
    : '. It may be migrating a database, so only Ctrl-C or --ready-timeout ends this wait';
  const hint = `the app is not ready yet: Limpet waits until it ${what}${limit}`;
  let timer: NodeJS.Timeout | undefined;
  let needsHint = true;
  const hintAtBackground = (): void => {
    if (needsHint) print(backgroundHint);
    needsHint = false;
  };
  const remindAt = (atMs: number, nowMs: number): void => {
    if (atMs >= readyTimeout) return;
    timer = setTimeout(() => {
      const left = formatTimeLeft(readyTimeout - atMs);
      print(nowMs === 0 ? hint : `the app is not ready yet, and has ${left} left (--ready-timeout)`);
      if (!asIs && backgroundNames.test(basename(appFile))) hintAtBackground();
      if (hasLimit) remindAt(atMs + reminderMs - (atMs % reminderMs), atMs);
    }, atMs - nowMs).unref();
  };
  return (event) => {
    if (event.kind === 'node-ready') needsHint = false;
    if ((event.kind === 'start-failed' || event.kind === 'node-failed') && event.mayBeNoServer) hintAtBackground();
    if (event.kind === 'starting' && event.nodes > 0) remindAt(hintAfterMs, 0);
    else if (['node-ready', 'ready', 'start-failed', 'all-failed', 'stopping'].includes(event.kind))
      clearTimeout(timer);
  };
}

/** Prints changes in the progress of a slow start once a second, and the nodes that join afterwards. */
export class StartProgress {
  readonly #print: (line: string) => void;
  #timer: NodeJS.Timeout | null = null;
  readonly #listening = new Set<string>();
  #lastLine = '';
  /** The serving nodes, tracked until all initial nodes have joined. */
  #joined: Set<string> | null = null;
  #wanted = 0;

  constructor(print: (line: string) => void) {
    this.#print = print;
  }

  onEvent(event: ClusterEvent): void {
    if (event.kind === 'starting') this.#timer = setInterval(() => this.#printProgress(event), printMs).unref();
    else if (event.kind === 'node-ready') this.#listening.add(event.node);
    else if (event.kind === 'node-joined') this.#join(event.node);
    else if (event.kind === 'all-failed' || event.kind === 'stopping') this.close();
    else if (event.kind === 'ready') {
      this.close();
      this.#wanted = event.wanted;
      if (event.nodes.length < event.wanted) this.#joined = new Set(event.nodes);
    }
  }

  #printProgress({ nodes, balancers }: { readonly nodes: number; readonly balancers: number }): void {
    const { size } = this.#listening;
    const what = nodes === 0 ? count(balancers, 'balancer') : count(nodes, 'node');
    const line = size === 0 ? `starting ${what} …` : `${size} of ${what} listen …`;
    if (line !== this.#lastLine) this.#print(line);
    this.#lastLine = line;
  }

  #join(node: string): void {
    if (this.#joined === null || this.#joined.has(node)) return;
    this.#joined.add(node);
    const { size } = this.#joined;
    this.#print(`${node} has joined: ${countNodes(size, this.#wanted)}`);
    if (size >= this.#wanted) this.#joined = null;
  }

  close(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
    this.#joined = null;
  }
}
