import { randomUUID } from 'node:crypto';
import { type Request, type Response, Router } from 'express';
import type { Ledger, Summary } from '../bank/ledger.ts';
import { emptyTransferHistory } from '../bank/transfer.ts';
import { accountRule, readAccount, readPreferences, transfer } from './input.ts';
import { recordMove } from './node-trail.ts';
import { type DataSource, responseMetaOf, summaryOf } from './response-meta.ts';
import { appVersion, nodeName } from './session-location.ts';
import { signIn } from './sign-in.ts';
import { defaultPreferences, endSession, sessionOf } from './state.ts';

/** The JSON equivalent of the pages. Responses to signed-in users include `responseMetaOf`. */
export function apiRoutes(ledger: Ledger): Router {
  const routes = Router();
  routes.use(recordMove);

  const send = (req: Request, res: Response, source: DataSource, data: object): void => {
    res.json({ account: sessionOf(req).account, ...responseMetaOf(req, res, source), ...data });
  };

  /** Responds with 401 and returns null if the user is not signed in. */
  function accountOf(req: Request, res: Response): string | null {
    const { account = null } = sessionOf(req);
    if (account === null) res.status(401).json({ error: 'not signed in', node: nodeName });
    return account;
  }

  const withSummary =
    (pick: (summary: Summary, req: Request) => object) =>
    async (req: Request, res: Response): Promise<void> => {
      const account = accountOf(req, res);
      if (account === null) return;
      const { summary, source } = await summaryOf(sessionOf(req), account, ledger);
      send(req, res, source, pick(summary, req));
    };

  const balanceCents = (summary: Summary, req: Request): number =>
    summary.balanceCents - (sessionOf(req).purse ?? emptyTransferHistory).sentCents;

  routes.get('/me', (req, res) => {
    if (accountOf(req, res) !== null) send(req, res, 'session', { appVersion });
  });
  routes.post('/sign-in', async (req, res) => {
    const account = readAccount(req);
    if (account === null) {
      res.status(400).json({ error: `an account ${accountRule}` });
      return;
    }
    await signIn(req, res, account, ledger);
    send(req, res, 'session', {});
  });
  routes.post('/sign-out', async (req, res) => {
    await endSession(req);
    res.json({ node: nodeName });
  });
  routes.get(
    '/overview',
    withSummary((summary, req) => ({
      overview: {
        entries: summary.entries,
        categories: summary.categories,
        balanceCents: balanceCents(summary, req),
      },
    })),
  );
  routes.get(
    '/balance',
    withSummary((summary, req) => ({ balanceCents: balanceCents(summary, req) })),
  );
  routes.get(
    '/transactions',
    withSummary((summary, req) => ({
      transfers: (sessionOf(req).purse ?? emptyTransferHistory).transfers.map(({ key: _, ...shown }) => shown),
      transactions: summary.recent,
    })),
  );
  routes.post('/transfer', async (req, res) => {
    const account = accountOf(req, res);
    if (account === null) return;
    const result = await transfer(req, account, ledger);
    if (result.kind === 'refused') {
      res.status(result.status).json({ error: result.why, node: nodeName });
      return;
    }
    const { id, payee, cents, at } = result.transfer;
    const { summary } = await summaryOf(sessionOf(req), account, ledger);
    send(req, res, 'session', {
      transfer: { id, payee, cents, at },
      repeated: result.kind === 'repeated',
      balanceCents: balanceCents(summary, req),
    });
  });
  routes.get('/preferences', (req, res) => {
    if (accountOf(req, res) !== null)
      send(req, res, 'session', { preferences: sessionOf(req).preferences ?? defaultPreferences });
  });
  routes.post('/preferences', (req, res) => {
    if (accountOf(req, res) === null) return;
    const session = sessionOf(req);
    session.preferences = readPreferences(req, session.preferences);
    send(req, res, 'session', { preferences: session.preferences });
  });
  return routes;
}

interface CounterResponse {
  /** Random value set at the first increment, null before it. A different marker means a different session. */
  readonly marker: string | null;
  readonly counter: number;
  readonly node: string | null;
}

/** A session counter that `npm run load` increments and verifies. Reading it creates no session. */
export function counterRoutes(): Router {
  const routes = Router();
  routes.get('/counter', (req, res) => {
    const { marker = null, counter = 0 } = sessionOf(req);
    res.json({ marker, counter, node: nodeName } satisfies CounterResponse);
  });
  routes.post('/counter', (req, res) => {
    const session = sessionOf(req);
    const marker = session.marker ?? randomUUID();
    if (session.marker === undefined) session.marker = marker;
    const counter = (session.counter ?? 0) + 1;
    session.counter = counter;
    res.json({ marker, counter, node: nodeName } satisfies CounterResponse);
  });
  return routes;
}
