import { hourly, type Logger, warnRateLimited } from '../log/log.ts';
import { isTrustedByServers } from './fields.ts';
import { headForApp, type OutgoingHead, type RequestHead } from './request-head.ts';

export function warnOfUntrustedLines(log: Pick<Logger, 'warn'>): void {
  const text =
    'removed a header that servers trust when it comes from a proxy, such as SCRIPT_NAME or X-Original-URL. If your own proxy sends it, add --trust-proxy';
  warnRateLimited(log, 'untrusted lines', {}, text, hourly);
}

/** The head that the command of `--as-is` gets. It sees the relay on 127.0.0.1, and so believes whatever a pool's upstream would. */
export function headForCommand(head: RequestHead, log: Pick<Logger, 'warn'>): OutgoingHead {
  const forApp = headForApp(head);
  if (!head.hasUntrustedLines) return forApp;
  warnOfUntrustedLines(log);
  return { method: head.method, path: head.path, host: head.host, lines: forApp.lines.without(isTrustedByServers) };
}
