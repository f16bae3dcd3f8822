import type { Script } from './plan.ts';
import type { ClientOutcome, RequestOutcome } from './play.ts';

/** How Limpet runs the app. */
export interface Setup {
  readonly nodes: number;
  readonly lane: Script['lane'];
}

type Allowance = (node: RequestOutcome, limpet: RequestOutcome) => boolean;

const hasBody = ({ app }: RequestOutcome): boolean => app.some((event) => event.startsWith('body'));
const ranOnce = ({ app }: RequestOutcome): boolean => app.filter((event) => event.startsWith('request:')).length === 1;

/** Limpet has shown the app all that Node has shown it, and has given the client the app's response or none. */
const isServed: Allowance = (node, limpet) =>
  hasBody(limpet) &&
  ranOnce(limpet) &&
  (!hasBody(node) || node.app.every((event) => limpet.app.includes(event))) &&
  (limpet.response?.startsWith(`200 ${limpet.id} `) ?? true);

/** The intended differences, by the first cell of their row in docs/process-rules.md. differences.test.ts checks that. */
export const intended = {
  /** Node has dropped a request that was sent whole, or its response, and Limpet has not. */
  'clients that close': ((node, limpet) =>
    node.client !== 'waits' && node.response === null && isServed(node, limpet)) satisfies Allowance,
  /** At a stop, Node runs pipelined requests whose responses it may never send. Limpet responds, or declines them. */
  pipelining: ((node, limpet) =>
    limpet.isDeclined ? limpet.app.length === 0 : node.response === null && isServed(node, limpet)) satisfies Allowance,
  /** The order is promised within one connection, and for small autosaves that wait together for the only node in the fast lane. */
  order: ({ plan: { act }, background }: ClientOutcome, { nodes, lane }: Setup): boolean => {
    if (act.kind !== 'autosaves') return act.kind === 'tries again';
    return nodes > 1 || lane === 'careful' || background.kind !== 'block' || act.sizes.some((bytes) => bytes > 2_000);
  },
};

export const isInOrder = (arrivals: ClientOutcome['arrivals']): boolean =>
  arrivals.every(({ id }, at) => id > (arrivals[at - 1]?.id ?? ''));
