import { accessSync, constants, readlinkSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import type { Settings } from '@limpet/config';
import { attempt, httpPort, shellWord } from '@limpet/core';
import { isInside } from '../files/app-files.ts';
import { certbotFolder, type HttpRenewal } from './certbot-files.ts';

/* What owners must do for the certificates that they have ordered themselves. */

/** Also for a link to such a file. */
export function isCertbotFile(path: string): boolean {
  const target = attempt(() => resolve(dirname(path), readlinkSync(path)), path);
  return [path, target].some((one) => isInside(one, certbotFolder()));
}

function isClosed(path: string): boolean {
  try {
    accessSync(path, constants.R_OK);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EACCES';
  }
}

/** For settings that name certbot's own files in a way that fails now, or at the renewal. */
export function adviseOnCertbotFiles({ tlsCert, tlsKey, redirectPort, acmeWebroot }: Settings): readonly string[] {
  const files = [...tlsCert, ...tlsKey].filter(isCertbotFile);
  const advice = [];
  if (files.some(isClosed))
    advice.push(
      "Only root can read certbot's files, and a copy made by hand misses the renewals: let a --deploy-hook of certbot copy them for this user.",
    );
  if (files.some((path) => path.includes('/archive/')))
    advice.push("A renewal does not replace the files in certbot's archive: use the files in its live folder.");
  if (files.length > 0 && redirectPort === httpPort && acmeWebroot === null)
    advice.push(
      'Unless certbot renews through the DNS, it needs port 80: pass the same folder to --acme-webroot and to certbot --webroot -w.',
    );
  const instead =
    'Or let Limpet set all of that up: limpet service install --domain <name>, without the flags for TLS and ports.';
  return advice.length === 0 ? [] : [[...advice, instead].join(' ')];
}

/** Warns of each certificate whose renewal fails because the service redirects port 80, and serves only `webroot` there. */
export function warnOfBlockedRenewals(
  name: string,
  webroot: string | null,
  renewals: readonly HttpRenewal[],
): readonly string[] {
  const stopsService = new RegExp(`\\bstop .*\\b${name}\\b`);
  const isBlocked = ({ webroots, preHook }: HttpRenewal): boolean =>
    webroots.length === 0 ? !stopsService.test(preHook) : webroots.some((path) => resolve(path) !== webroot);
  return renewals.filter(isBlocked).map(({ certName, webroots: [own] }) => {
    const folder = shellWord(webroot ?? own ?? '/var/www/html');
    const serve = `mkdir -p ${folder} && limpet service install --name ${name} --acme-webroot ${folder}`;
    const renew = `certbot renew --cert-name ${shellWord(certName)} --force-renewal --webroot -w ${folder}`;
    const steps = webroot !== null ? renew : own === undefined ? `${serve} && ${renew}` : serve;
    return `warning: the renewal of the certificate ${certName} needs port 80, which ${name} has. If nothing uses it, run certbot delete --cert-name ${shellWord(certName)}. Otherwise run: ${steps}`;
  });
}
