import { usesTls } from '../http/configured-headers.ts';
import { HeaderLines } from '../http/header-lines.ts';
import type { RequestHead } from '../http/request-head.ts';
import { ResponseHead } from '../http/response-head.ts';
import { hostNameOf } from '../rules/choose-pool.ts';
import type { BalancerSettings } from '../state/cluster-state.ts';
import type { ProxyRequest } from './request.ts';
import type { FinalResult } from './results.ts';

/** Browsers keep a 308 for ever unless it has a limit, so a mistake could not be undone. */
const caching = 'max-age=3600';

export const isRedirected = ({ nameRedirect }: BalancerSettings, { host }: RequestHead): boolean =>
  nameRedirect?.from.has(hostNameOf(host)) === true;

/** The response to a request for a name of `--redirect-from`, or null. A 308 keeps the method and the body. */
export function decideNameRedirect({ head, settings, responseHeaders }: ProxyRequest): FinalResult | null {
  const { nameRedirect } = settings;
  if (nameRedirect === null || !isRedirected(settings, head)) return null;
  const isSecure = usesTls(head);
  const port = /:\d+$/.exec(head.host)?.[0] ?? '';
  const location = `${isSecure ? 'https' : 'http'}://${nameRedirect.to}${port}${head.path}`;
  const lines = ['Location', location, 'Content-Length', '0', 'Cache-Control', caching];
  const fields = HeaderLines.ofList(responseHeaders?.ofOwn(308, lines, isSecure) ?? lines);
  return { kind: 'buffered', head: new ResponseHead(308, '', fields, 0, 0), body: [] };
}
