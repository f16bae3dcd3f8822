import { randomUUID } from 'node:crypto';
import { type Request, type RequestHandler, type Response, Router } from 'express';
import type { Ledger, Summary } from '../bank/ledger.ts';
import { emptyTransferHistory, type TransferHistory } from '../bank/transfer.ts';
import { addBallast, ballastStepBytes } from './ballast.ts';
import { clusterSettings, currentStore } from './cluster-settings.ts';
import { accountRule, field, readAccount, readPreferences, transfer } from './input.ts';
import { dashboardUrl, mayKill } from './kill-routes.ts';
import type { Html, PageFacts } from './layout.ts';
import { openPage, page } from './layout.ts';
import { recordMove } from './node-trail.ts';
import { countPage, describePageCount } from './page-count.ts';
import { pageNamed } from './page-links.ts';
import {
  balancePage,
  failurePage,
  overviewPage,
  preferencesPage,
  signInPage,
  transactionsPage,
  transferPage,
} from './pages.ts';
import { type DataSource, responseMetaOf, summaryOf } from './response-meta.ts';
import { isSealed } from './sealed-views.ts';
import { signIn } from './sign-in.ts';
import { defaultPreferences, endSession, type Preferences, sessionOf } from './state.ts';

type Render = (summary: Summary, purse: TransferHistory, preferences: Preferences) => Html;

/** A step of ballast takes less than this beyond its own length. */
const encodingBytes = 1024;

function factsOf(req: Request, res: Response, source: DataSource): PageFacts {
  const limitBytes = 'full' in req.query ? clusterSettings()?.sessionBytes : undefined;
  const meta = responseMetaOf(req, res, source);
  // The address stays in the browser's history after the session has shrunk.
  const isFull = limitBytes !== undefined && (meta.bytes ?? 0) + ballastStepBytes + encodingBytes > limitBytes;
  const facts = {
    ...meta,
    mayKill: mayKill(req),
    dashboardUrl: dashboardUrl(req),
    store: currentStore(),
    refusal: isFull ? { limitBytes, state: describePageCount(req) } : null,
  };
  countPage(req, res);
  return facts;
}

/** Refuses a form whose user has signed in as someone else since it was opened. `undone` says what has not happened. */
const refuseOtherAccount =
  (undone: string): RequestHandler =>
  (req, res, next) => {
    const { account } = sessionOf(req);
    const opener = field(req, 'account');
    if (account === undefined || opener === '' || opener === account) return next();
    const cause = `The form was opened as ${opener}, and you are now signed in as ${account}.`;
    res.status(409).send(openPage(undone, failurePage(undone, cause)));
  };

/** Also refuses a form whose user has signed out. */
export const requireSameAccount =
  (undone: string): RequestHandler =>
  (req, res, next) => {
    if (sessionOf(req).account !== undefined) refuseOtherAccount(undone)(req, res, next);
    else res.status(403).send(openPage('Sign in', signInPage(`${undone}: you are signed out.`)));
  };

export function pageRoutes(ledger: Ledger): Router {
  const routes = Router();
  routes.use(recordMove);

  /** Renders a page that needs the summary. Anonymous users are redirected to the start page. */
  async function show(req: Request, res: Response, title: string, path: string, render: Render): Promise<void> {
    const session = sessionOf(req);
    const { account } = session;
    if (account === undefined) return res.redirect(303, '/');
    const { summary, source } = await summaryOf(session, account, ledger);
    const preferences = session.preferences ?? defaultPreferences;
    const content = render(summary, session.purse ?? emptyTransferHistory, preferences);
    res.send(page(title, path, account, preferences, factsOf(req, res, source), content));
  }

  routes.get('/', (req, res) => {
    if (sessionOf(req).account !== undefined) res.redirect(303, '/overview');
    else res.send(openPage('Sign in', signInPage(null)));
  });
  // The address of a form's target stays in the address bar if the form has failed.
  routes.get(['/sign-in', '/sign-out', '/grow', '/shrink', '/kill'], (_req, res) => res.redirect(303, '/'));
  routes.post('/sign-in', async (req, res) => {
    const account = readAccount(req);
    if (account === null) {
      res.status(400).send(openPage('Sign in', signInPage(`A ${accountRule}.`)));
      return;
    }
    await signIn(req, res, account, ledger);
    res.redirect(303, '/overview');
  });
  routes.post('/sign-out', refuseOtherAccount('Not signed out'), async (req, res) => {
    await endSession(req);
    res.redirect(303, '/');
  });

  routes.get('/overview', (req, res) => show(req, res, 'Overview', '/overview', overviewPage));
  routes.get('/balance', (req, res) => show(req, res, 'Balance', '/balance', balancePage));
  routes.get('/transactions', (req, res) => show(req, res, 'Transactions', '/transactions', transactionsPage));

  routes.get('/transfer', (req, res) =>
    show(req, res, 'Transfer', '/transfer', (summary, purse, preferences) => {
      const { account = '' } = sessionOf(req);
      const done = purse.transfers.find((made) => made.id === req.query.done) ?? null;
      return transferPage({ key: randomUUID(), account, refused: null, done }, summary, purse, preferences);
    }),
  );
  routes.post('/transfer', requireSameAccount('Not sent'), async (req, res) => {
    const { account = '' } = sessionOf(req);
    const result = await transfer(req, account, ledger);
    if (result.kind !== 'refused') return res.redirect(303, `/transfer?done=${result.transfer.id}`);
    res.status(result.status);
    const refused = { why: result.why, payee: field(req, 'payee'), amount: field(req, 'amount') };
    const form = { key: randomUUID(), account, refused, done: null };
    await show(req, res, 'Transfer', '/transfer', (...data) => transferPage(form, ...data));
  });

  routes.post('/grow', requireSameAccount('Not grown'), async (req, res, next) => {
    if (isSealed()) return next();
    const hasGrown = await addBallast(req);
    res.redirect(303, pageNamed(field(req, 'back')) + (hasGrown ? '' : '?full'));
  });
  routes.post('/shrink', requireSameAccount('Not shrunk'), (req, res) => {
    delete sessionOf(req).ballast;
    res.redirect(303, pageNamed(field(req, 'back')));
  });

  routes.get('/preferences', (req, res) => {
    const { account, preferences = defaultPreferences } = sessionOf(req);
    if (account === undefined) return res.redirect(303, '/');
    const content = preferencesPage(account, preferences, 'kept' in req.query);
    res.send(page('Preferences', '/preferences', account, preferences, factsOf(req, res, 'session'), content));
  });
  routes.post('/preferences', requireSameAccount('Not kept'), (req, res) => {
    const session = sessionOf(req);
    session.preferences = readPreferences(req, session.preferences);
    res.redirect(303, '/preferences?kept');
  });
  return routes;
}
