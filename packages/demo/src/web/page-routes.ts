import { randomUUID } from 'node:crypto';
import { type Request, type Response, Router } from 'express';
import type { Ledger, Summary } from '../bank/ledger.ts';
import { emptyTransferHistory, type TransferHistory } from '../bank/transfer.ts';
import { addBallast } from './ballast.ts';
import { currentStore } from './cluster-settings.ts';
import { readAccount, readPreferences, transfer } from './input.ts';
import { dashboardUrl, mayKill } from './kill-routes.ts';
import type { Html, PageFacts } from './layout.ts';
import { openPage, page } from './layout.ts';
import { countPage, describePageCount, resetPageCount } from './page-count.ts';
import { balancePage, overviewPage, preferencesPage, signInPage, transactionsPage, transferPage } from './pages.ts';
import { type DataSource, recordMove, responseMetaOf, summaryOf } from './response-meta.ts';
import { nodeName } from './session-location.ts';
import { defaultPreferences, endSession, type Preferences, sessionOf, startSession } from './state.ts';

type Render = (summary: Summary, purse: TransferHistory, preferences: Preferences) => Html;

function factsOf(req: Request, res: Response, source: DataSource, refusal: PageFacts['refusal'] = null): PageFacts {
  const facts = {
    ...responseMetaOf(req, res, source),
    mayKill: mayKill(req),
    dashboardUrl: dashboardUrl(req),
    store: currentStore(),
    refusal,
  };
  countPage(req, res);
  return facts;
}

export function pageRoutes(ledger: Ledger): Router {
  const routes = Router();
  routes.use(recordMove);

  /** Renders a page that needs the summary. Anonymous users are redirected to the start page. */
  async function show(
    req: Request,
    res: Response,
    title: string,
    path: string,
    render: Render,
    refusal: PageFacts['refusal'] = null,
  ): Promise<void> {
    const session = sessionOf(req);
    const { account } = session;
    if (account === undefined) return res.redirect(303, '/');
    const { summary, source } = await summaryOf(session, account, ledger);
    const preferences = session.preferences ?? defaultPreferences;
    const content = render(summary, session.purse ?? emptyTransferHistory, preferences);
    res.send(page(title, path, account, preferences, factsOf(req, res, source, refusal), content));
  }

  routes.get('/', (req, res) => {
    if (sessionOf(req).account !== undefined) res.redirect(303, '/overview');
    else res.send(openPage('Sign in', signInPage(null)));
  });
  routes.post('/sign-in', async (req, res) => {
    const account = readAccount(req);
    if (account === null) {
      res.status(400).send(openPage('Sign in', signInPage('A name of 1 to 40 characters is needed.')));
      return;
    }
    const session = await startSession(req);
    session.account = account;
    resetPageCount(req, res);
    if (nodeName !== null) session.seen = { node: nodeName, at: Date.now() };
    res.redirect(303, '/overview');
  });
  routes.post('/sign-out', async (req, res) => {
    await endSession(req);
    res.redirect(303, '/');
  });

  routes.get('/overview', (req, res) => show(req, res, 'Overview', '/overview', overviewPage));
  routes.get('/balance', (req, res) => show(req, res, 'Balance', '/balance', balancePage));
  routes.get('/transactions', (req, res) => show(req, res, 'Transactions', '/transactions', transactionsPage));

  routes.get('/transfer', (req, res) =>
    show(req, res, 'Transfer', '/transfer', (summary, purse, preferences) => {
      const done = purse.transfers.find((made) => made.id === req.query.done) ?? null;
      return transferPage({ key: randomUUID(), problem: null, done }, summary, purse, preferences);
    }),
  );
  routes.post('/transfer', async (req, res) => {
    const { account } = sessionOf(req);
    if (account === undefined) return res.redirect(303, '/');
    const result = await transfer(req, account, ledger);
    if (result.kind !== 'refused') return res.redirect(303, `/transfer?done=${result.transfer.id}`);
    res.status(result.status);
    const form = { key: randomUUID(), problem: `Not sent: ${result.why}.`, done: null };
    await show(req, res, 'Transfer', '/transfer', (...data) => transferPage(form, ...data));
  });

  routes.post('/grow', async (req, res, next) => {
    if (currentStore().kind === 'sealed') return next();
    const why = sessionOf(req).account === undefined ? null : await addBallast(req);
    if (why === null) return res.redirect(303, '/overview');
    res.status(409);
    await show(req, res, 'Overview', '/overview', overviewPage, { why, state: describePageCount(req) });
  });
  routes.post('/shrink', (req, res) => {
    delete sessionOf(req).ballast;
    res.redirect(303, '/overview');
  });

  routes.get('/preferences', (req, res) => {
    const { account, preferences = defaultPreferences } = sessionOf(req);
    if (account === undefined) return res.redirect(303, '/');
    const facts = factsOf(req, res, 'session');
    res.send(page('Preferences', '/preferences', account, preferences, facts, preferencesPage(preferences)));
  });
  routes.post('/preferences', (req, res) => {
    const session = sessionOf(req);
    if (session.account === undefined) return res.redirect(303, '/');
    session.preferences = readPreferences(req, session.preferences);
    res.redirect(303, '/preferences');
  });
  return routes;
}
