import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { count } from '@limpet/cli-base/terminal/units';
import { type AppSessions, ownSessionsText } from '@limpet/core';

/** What decides the notes on the number of nodes. */
export interface NodeNoteFacts {
  /** The variable WEB_CONCURRENCY, with which hosts and other managers set the number of processes. */
  readonly concurrencyVariable?: string | undefined;
  /** The app is the user's own, and no cluster has run in this run directory before. */
  readonly isFirstStart?: boolean;
  readonly isAsIs?: boolean;
}

export interface BannerFacts {
  readonly version: string;
  /** Number of nodes that serve. */
  readonly nodes: number;
  /** The target number, while nodes are still joining. */
  readonly wanted?: number;
  readonly upstreams: number;
  readonly balancers: number;
  /** The store's name or URL, without credentials. */
  readonly store: string;
  /** Null: the app has shown no sessions yet. Absent: they are Limpet's. */
  readonly appSessions?: AppSessions | null | undefined;
  /** What else the app keeps in each process. */
  readonly appMemory?: readonly string[] | undefined;
  /** The variable PORT that the app would have got without Limpet. */
  readonly portVariable?: string | undefined;
  /** The port that the app has passed to `listen`. */
  readonly askedPort?: number | undefined;
  readonly url: string;
  /** URL of the port that redirects to HTTPS, or null. */
  readonly redirectUrl: string | null;
  readonly adminUrl: string;
  readonly tries: readonly string[];
}

/** The lines above `ready in 0.9 s`. */
export function formatBanner(
  facts: BannerFacts & NodeNoteFacts,
  columns = Number.POSITIVE_INFINITY,
): readonly string[] {
  const tries = `  try    ${facts.tries.join('   ·   ')}`;
  const head = [
    `limpet ${facts.version}`,
    ...(facts.nodes > 0 ? [countNodes(facts.nodes, facts.wanted)] : []),
    ...(facts.upstreams > 0 ? [count(facts.upstreams, 'upstream')] : []),
    count(facts.balancers, 'balancer'),
    ...(facts.nodes > 0 ? [formatCopies(facts)] : []),
  ];
  return [
    head.join(' · '),
    ...formatAddresses(facts),
    ...(facts.redirectUrl === null ? [] : [`  http   ${facts.redirectUrl} redirects to https`]),
    ...(tries.length <= columns ? [tries] : facts.tries.map((command) => `  try    ${command}`)),
    ...explainNodes(facts).map((line) => `  note   ${line}`),
    // Each of these names a harm, and is a warning too if it is found after the start.
    ...(facts.appMemory ?? []).map((line) => `warning: ${line}`),
  ];
}

const asIsNote =
  "With --as-is, Limpet keeps none of the app's sessions, and does not notice a hang. The app sees its visitors only in X-Forwarded-For, as behind nginx.";

/** What a user may not expect of the number of nodes. */
export function explainNodes({
  nodes,
  wanted = nodes,
  concurrencyVariable = '',
  isFirstStart,
  isAsIs,
  appSessions,
}: Pick<BannerFacts, 'nodes' | 'wanted' | 'appSessions'> & NodeNoteFacts): readonly string[] {
  const asked = /^\s*\d{1,3}\s*$/.test(concurrencyVariable) ? Number(concurrencyVariable) : 0;
  const notes: string[] = isAsIs ? [asIsNote] : [];
  // A command may read the variable itself, as gunicorn does.
  if (!isAsIs && wanted > 0 && asked > 0 && asked <= 256 && asked !== wanted)
    notes.push(
      `WEB_CONCURRENCY is ${asked}, but Limpet does not read it, and runs ${count(wanted, 'node')}. To run ${asked}, start with --nodes ${asked}.`,
    );
  if (isFirstStart && wanted > 1)
    notes.push(
      `The app runs ${isAsIs ? `${wanted} times, and the copies` : `in ${wanted} processes, which`} share no variables. If it keeps data for all users in a variable or in a JSON file, start with --nodes 1.`,
    );
  if (isFirstStart && wanted === 1 && !isAsIs)
    notes.push(
      'The app runs in one process, as under node. After a crash and in a deploy, requests wait until it has started again.',
      `It uses one core, and no second process can take over.${appSessions?.keptIn === 'memory' ? ' Each restart signs its users out.' : ''}`,
      'If the app keeps all its data in a database, start with --nodes 4. The nodes then take over from each other.',
    );
  return notes;
}

function formatAddresses(facts: BannerFacts): readonly string[] {
  const { url, adminUrl } = facts;
  const unserved = explainUnservedPort(facts);
  if (unserved !== null) return [`  app    ${url}`, `         ${unserved}`, `  admin  ${adminUrl}`];
  // A link with the token is long, so it gets its own line and stays clickable.
  return adminUrl.includes('#')
    ? [`  app    ${url}`, `  admin  ${adminUrl}`]
    : [`  app    ${url}     admin  ${adminUrl}`];
}

/** Says why the address that the app has under `node` refuses connections. Null if Limpet serves that address. */
export function explainUnservedPort({
  url,
  askedPort,
  portVariable = '',
}: Pick<BannerFacts, 'url' | 'askedPort' | 'portVariable'>): string | null {
  const [wanted, served] = [Number(portVariable), Number(/:(\d+)$/.exec(url)?.[1])];
  if (askedPort !== undefined && askedPort !== served)
    return `The app asks for port ${askedPort}, but Limpet does not open that port. To serve the app there, start with --port ${askedPort}.`;
  if (!Number.isInteger(wanted) || wanted < 1 || wanted > 65_535 || wanted === served) return null;
  return `PORT is ${wanted}, but Limpet does not read PORT. To serve the app there, start with --port ${wanted}.`;
}

/** `4 nodes`; `1 of 4 nodes` while the others have not joined. */
export const countNodes = (nodes: number, wanted = nodes): string =>
  nodes < wanted ? `${nodes} of ${count(wanted, 'node')}` : count(nodes, 'node');

function formatCopies({ nodes, wanted = nodes, store, appSessions }: BannerFacts): string {
  if (appSessions && appSessions.keptIn !== 'limpet') return ownSessionsText[appSessions.keptIn];
  if (appSessions === null && store === 'buddy')
    return wanted === 1 ? 'when the node dies, requests wait for the next process' : 'each user stays at one node';
  if (store === 'memory') return 'store memory: sessions die with their node';
  if (store === 'sealed') return 'sessions sealed in cookies';
  if (store !== 'buddy') return `sessions in ${store}`;
  if (wanted === 1) return 'one node: when it dies, its sessions wait for the next process';
  return 'sessions survive the death of any node';
}

export const formatReady = (ms: number): string => `ready in ${(ms / 1000).toFixed(1)} s`;

interface HintContext {
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Script names of the package.json, if npm started this process. */
  readonly scripts: readonly string[];
  /** The --run-dir that other commands need, or null for the default. */
  readonly runDir: string | null;
  readonly nodes: number;
}

/** Suggests next commands in the style in which the cluster was started: `npm run kill -- n2` or `npx limpet kill n2`. */
export function suggestCommands({ environment, scripts, runDir, nodes }: HintContext): readonly string[] {
  const victim = nodes > 1 ? 'n2' : 'n1';
  const isScript = environment.npm_lifecycle_event === 'start';
  const line = (command: string, words: readonly string[]): string => {
    const more = runDir === null ? words : [...words, '--run-dir', formatCommand([runDir])];
    if (!isScript || !scripts.includes(command)) return ['npx limpet', command, ...more].join(' ');
    return [`npm run ${command}`, ...(more.length === 0 ? [] : ['--', ...more])].join(' ');
  };
  const load = isScript && scripts.includes('load') ? ['npm run load'] : [];
  if (nodes === 0) return [line('status', [])];
  return [line('kill', nodes > 1 ? [victim, '--for', '20s'] : [victim]), ...load, line('status', [])];
}
