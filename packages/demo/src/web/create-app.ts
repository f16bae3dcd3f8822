import { fileURLToPath } from 'node:url';
import express, {
  type ErrorRequestHandler,
  type Express,
  type NextFunction,
  type Request,
  type RequestHandler,
  type Response,
} from 'express';
import { session } from 'limpet';
import { type Ledger, openLedger } from '../bank/ledger.ts';
import { apiRoutes, counterRoutes } from './api-routes.ts';
import { killRoutes } from './kill-routes.ts';
import { openPage } from './layout.ts';
import { pageRoutes, requireSameAccount } from './page-routes.ts';
import { failurePage } from './pages.ts';
import { startClock } from './response-meta.ts';
import { keepSealedCookie } from './sealed-views.ts';

const contentPolicy = [
  "default-src 'none'",
  "style-src 'self'",
  "script-src 'self'",
  "connect-src 'self'",
  "img-src 'self'",
  "form-action 'self'",
  "base-uri 'none'",
  "frame-ancestors 'none'",
].join('; ');

/** Forbids resources from other origins, framing and caching. */
export function setHeaders(_req: Request, res: Response, next: NextFunction): void {
  res.set({
    'Content-Security-Policy': contentPolicy,
    'X-Content-Type-Options': 'nosniff',
    'Referrer-Policy': 'same-origin',
    'Cache-Control': 'no-store',
  });
  next();
}

const safeMethods: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS']);

/**
 * CSRF protection for sibling domains, which SameSite=Lax treats as the same site. Clients other than browsers send neither header and are
 * allowed, because they do not attach a user's cookie automatically.
 */
export function refuseOtherOrigins(req: Request, res: Response, next: NextFunction): void {
  const origin = req.get('origin');
  const site = req.get('sec-fetch-site');
  const foreign =
    site !== undefined
      ? site !== 'same-origin' && site !== 'none'
      : origin !== undefined && hostOf(origin) !== req.host;
  if (safeMethods.has(req.method) || !foreign) next();
  else sendFailure(req, res, 403, 'this request came from a page of another origin');
}

function sendFailure(req: Request, res: Response, status: number, cause: string): void {
  const title = status === 404 ? 'Not found' : 'That did not work';
  res.status(status);
  if (req.path.startsWith('/api/')) res.json({ error: cause });
  else res.send(openPage(title, failurePage(title, `The reason: ${cause}.`)));
}

const hostOf = (origin: string): string | null => (URL.canParse(origin) ? new URL(origin).host : null);

const assets = fileURLToPath(new URL('../../public/', import.meta.url));

const bodyKiBMax = 16;

const notFound: RequestHandler = (req, res) => sendFailure(req, res, 404, 'there is nothing at this address');

const statusOf = (error: unknown): number => {
  const status: unknown = typeof error === 'object' && error !== null ? Reflect.get(error, 'status') : undefined;
  return typeof status === 'number' && status >= 400 && status < 600 ? status : 500;
};

/** Tells a client what is wrong with its request. The cause of the app's own failure goes only to the log. */
const failed: ErrorRequestHandler = (error, req, res, next) => {
  if (res.headersSent) return next(error);
  const status = statusOf(error);
  if (status >= 500) {
    console.error(error);
    sendFailure(req, res, status, 'something failed on our side');
  } else if (status === 413)
    sendFailure(req, res, status, `the request has more than ${bodyKiBMax} KiB, or too many fields`);
  else sendFailure(req, res, status, `the request cannot be read (${error.message})`);
};

export function createApp(ledger: Ledger = openLedger()): Express {
  const app = express();
  app.disable('x-powered-by');
  app.disable('etag');
  app.set('trust proxy', 'loopback');
  app.use(startClock, setHeaders);
  app.use(express.static(assets, { index: false }));
  app.use(refuseOtherOrigins);
  const limit = bodyKiBMax * 1024;
  app.use(express.json({ limit }), express.urlencoded({ extended: false, limit }));
  app.use(keepSealedCookie, session());
  app.use('/api', counterRoutes(), apiRoutes(ledger));
  app.post('/kill', requireSameAccount('Not killed'));
  app.use(killRoutes(), pageRoutes(ledger));
  app.use(notFound, failed);
  return app;
}
