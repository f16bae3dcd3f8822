import { wrap } from '@limpet/cli-base/terminal/layout';
import { formatOutput, runsApp } from '@limpet/cli-base/terminal/log-entries';
import { formatError, ProgressLine, type Screen } from '@limpet/cli-base/terminal/screen';
import { ms } from '@limpet/cli-base/terminal/units';
import { type LimpetError, type LogLevel, printable, unreachable } from '@limpet/core';
import type { ClusterEvent, SaveOutcome } from '@limpet/supervisor';
import { type BannerFacts, formatBanner, formatReady } from './format-banner.ts';
import {
  formatBriefReason,
  formatDeath,
  formatDifferences,
  formatPersistence,
  formatReattachment,
  formatReload,
} from './format-events.ts';
import type { LineWriter } from './line-writer.ts';
import { StartProgress } from './start-progress.ts';

/** Logs cluster events as text or JSON. Events never contain cookies or session ids. */
export interface ClusterLog {
  event(event: ClusterEvent): void;
  info(message: string): void;
  /** Logs the error that ends the cluster. */
  fail(error: LimpetError): void;
  /** Resolves when pending lines are written. */
  flush(): Promise<void>;
}

/** The log as it goes to standard output. */
export interface StdoutLog extends ClusterLog {
  /** Whether its reader has yet to take many lines. */
  readonly isBehind: () => boolean;
}

/** The facts for the banner that are known before the cluster is ready. */
export type StartFacts = Omit<BannerFacts, 'nodes' | 'wanted' | 'url' | 'redirectUrl' | 'adminUrl'>;

/** Node counts come from the event, because an inherited cluster may differ from the options of this start. */
export const readyLines = (
  facts: StartFacts,
  event: ClusterEvent & { readonly kind: 'ready' },
  columns?: number,
): readonly string[] => formatBanner({ ...facts, ...event, nodes: event.nodes.length }, columns);

/** The progress line after each of these events. */
const waitsFor: { readonly [kind in ClusterEvent['kind']]?: string | null } = {
  starting: 'waiting until the cluster serves',
  ready: null,
  stopping: 'finishing requests and saving sessions',
  stopped: null,
};

/** `adminLink` turns the admin URL into the dashboard link to print. */
export function openPrettyLog(
  writer: LineWriter,
  screen: Pick<Screen, 'paint' | 'columns' | 'canRedraw'>,
  facts: StartFacts,
  sinceStartMs: () => number,
  adminLink: (url: string) => string,
): ClusterLog {
  const waiting = new ProgressLine((text) => writer.write(text), screen.columns);
  const write = (text: string, columns = screen.columns()): void => {
    waiting.erase();
    for (const line of text.split('\n').flatMap((one) => wrap(one, columns))) writer.write(`${line}\n`);
  };
  const progress = new StartProgress((line) => write(screen.paint('dim', line)));
  return {
    event(event) {
      progress.onEvent(event);
      const what = waitsFor[event.kind];
      if (what !== undefined && screen.canRedraw) waiting.set(what);
      const shown = event.kind === 'ready' ? { ...event, adminUrl: adminLink(event.adminUrl) } : event;
      // The app's lines stay as it wrote them.
      const isApp = event.kind === 'output' && runsApp(event.node);
      for (const line of formatEvent(shown, screen, facts, sinceStartMs()))
        write(line, isApp ? Number.POSITIVE_INFINITY : screen.columns());
    },
    info: (message) => write(printable(message)),
    fail(error) {
      progress.close();
      waiting.set(null);
      write(formatError(error, screen));
    },
    flush: () => writer.flush(),
  };
}

/** The lines of one event, ready to be printed; most events have none. */
export function formatEvent(
  event: ClusterEvent,
  screen: Pick<Screen, 'paint' | 'columns'>,
  facts: StartFacts,
  sinceStartMs: number,
): readonly string[] {
  switch (event.kind) {
    case 'output':
      return [formatOutput(event.node, event.line, screen)];
    case 'ready':
      return [...readyLines(facts, event, screen.columns()), screen.paint('green', formatReady(sinceStartMs))];
    case 'adopted':
      return [
        screen.paint('green', formatReattachment(event)),
        ...formatDifferences(event.differences).map((line) => screen.paint('yellow', line)),
      ];
    case 'death':
      return [screen.paint('yellow', formatDeath(event.report))];
    case 'start-failed':
      return [printable(`${event.node} did not start: ${formatBriefReason(event)}; next try in ${ms(event.retryMs)}`)];
    case 'node-failed':
      return [screen.paint('red', `${event.node} stays down: ${formatBriefReason(event)}`)];
    case 'balancer-died':
      return [screen.paint('yellow', `${event.balancer} died (${event.how}) and is being replaced`)];
    case 'operation':
      return [printable(event.message)];
    case 'reloaded':
      return formatReload(event.differences).map(printable);
    case 'health':
      return [screen.paint('yellow', event.message)];
    case 'overload':
      return [screen.paint(event.change === 'ended' ? 'green' : 'yellow', event.message)];
    case 'upstream':
      return [screen.paint(event.change === 'up' || event.change === 'readmitted' ? 'green' : 'yellow', event.message)];
    case 'sessions-loaded':
    case 'sessions-saved':
      return [printable(formatPersistence(event) ?? '')];
    case 'sessions-set-aside':
      return [screen.paint('red', formatPersistence(event) ?? '')];
    case 'warning':
      return [screen.paint('yellow', `warning: ${event.message}`)];
    case 'stopping':
      return [event.message ?? 'stopping: finishing running requests (press Ctrl-C again to stop at once)'];
    case 'stop-waits':
      return [event.message];
    case 'stopped':
      return [`stopped after ${ms(event.ms)}`];
    // `died` is followed by `death` with the figures, `all-failed` by the error; the notes of `node-ready` are in the node's
    // output; the others add nothing to the banner.
    case 'node-ready':
    case 'all-failed':
    case 'died':
    case 'starting':
    case 'node-joined':
      return [];
    default:
      return unreachable(event);
  }
}

const levels: { readonly [kind in ClusterEvent['kind']]?: LogLevel } = {
  died: 'warn',
  death: 'warn',
  'start-failed': 'warn',
  'node-failed': 'error',
  'all-failed': 'error',
  'balancer-died': 'warn',
  health: 'warn',
  overload: 'warn',
  'sessions-set-aside': 'warn',
  warning: 'warn',
};

/** Whether a stop has failed to put all sessions where they outlast a reboot. */
export const isUnsaved = ({ unsaved, keptIn }: SaveOutcome): boolean => unsaved > 0 || keptIn !== undefined;

export function levelOf(event: ClusterEvent): LogLevel {
  if (event.kind === 'adopted' && event.differences.length > 0) return 'warn';
  if (event.kind === 'sessions-saved' && isUnsaved(event)) return 'warn';
  if (event.kind === 'upstream' && (event.change === 'down' || event.change === 'ejected')) return 'warn';
  return levels[event.kind] ?? 'info';
}

const order: readonly LogLevel[] = ['debug', 'info', 'warn', 'error'];

/** Drops events below `level`, which a reload can change. The app's output is never filtered. */
export function filterByLevel(log: ClusterLog, level: LogLevel): ClusterLog {
  let least = order.indexOf(level);
  const isLogged = (what: LogLevel): boolean => order.indexOf(what) >= least;
  return {
    event: (event) => {
      const changed = event.kind === 'reloaded' && event.differences.find(({ option }) => option === 'logLevel');
      if (changed) least = order.indexOf(changed.given as LogLevel);
      if (event.kind === 'output' || isLogged(levelOf(event))) log.event(event);
    },
    info: (message) => {
      if (isLogged('info')) log.info(message);
    },
    fail: (error) => log.fail(error),
    flush: () => log.flush(),
  };
}
