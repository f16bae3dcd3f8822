import { resolveOptions } from '@limpet/config';
import { describe, expect, test } from 'vitest';
import { adviseOnCertbotFiles, warnOfBlockedRenewals } from './certbot-advice.ts';
import { certbotFolder, parseHttpRenewal, withAutorenew } from './certbot-files.ts';

const head = '# renew_before_expiry = 30 days\nversion = 2.1.0\n\n[renewalparams]\naccount = 1\n';
const byWebroot = `${head}authenticator = webroot\nwebroot_path = /srv/a,\n`;

describe('the renewal of another certificate', () => {
  const warn = (settings: string, webroot: string | null): string =>
    warnOfBlockedRenewals('shop', webroot, [parseHttpRenewal('mail', settings) ?? []].flat()).join();

  test.each(['standalone', 'nginx', 'apache', 'webroot\nwebroot_path = /srv/b,'])('needs port 80 with %s', (way) => {
    expect(warn(`${head}authenticator = ${way}\n`, '/srv/a')).toContain(
      '--cert-name mail --force-renewal --webroot -w /srv/a',
    );
  });

  test.each(['dns-cloudflare', 'manual\npref_challs = dns-01,'])('does not with %s', (way) => {
    expect(warn(`${head}authenticator = ${way}\n`, '/srv/a')).toBe('');
  });

  test('works if certbot stops the service for it', () => {
    const stopping = `${head}authenticator = standalone\npre_hook = systemctl stop`;
    expect(warn(`${stopping} shop.service\n`, null)).toBe('');
    expect(warn(`${stopping} nginx\n`, null)).toContain('needs port 80');
  });

  test('works if each name has the folder that is served', () => {
    const mapped = `${byWebroot}[[webroot_map]]\na.example = /srv/a/\n`;
    expect(warn(`${mapped}[acme_renewal_info]\nari_retry_after = 2030-01-01\n`, '/srv/a')).toBe('');
    expect(warn(`${mapped}b.example = /srv/b\n`, '/srv/a')).toContain('needs port 80');
  });

  test('names its own folder to a service that serves none', () => {
    expect(warn(byWebroot, null)).toMatch(/limpet service install --name shop --acme-webroot \/srv\/a$/);
  });

  test('counts only while it is turned on', () => {
    const off = withAutorenew(withAutorenew(byWebroot, false), false);
    expect(off.match(/autorenew/g)).toHaveLength(1);
    expect(warn(off, null)).toBe('');
    expect(withAutorenew(off, true)).toBe(byWebroot);
  });
});

describe("settings that name certbot's files", () => {
  function advise(file: string, flags: Record<string, string[]>): string {
    const all = new Map(Object.entries({ '--tls-cert': [file], '--tls-key': [file], ...flags }));
    return adviseOnCertbotFiles(
      resolveOptions({ flags: all, environment: {}, file: null, folder: '/' }).settings,
    ).join();
  }
  const live = `${certbotFolder()}/live/a.example/fullchain.pem`;

  test('get advice if they take port 80 and serve no webroot', () => {
    expect(advise(live, { '--redirect-port': ['80'] })).toMatch(/--acme-webroot.*--domain/);
    expect(advise(live, { '--redirect-port': ['80'], '--acme-webroot': ['/srv/a'] })).not.toContain('--acme-webroot');
    expect(advise('/srv/site.pem', { '--redirect-port': ['80'] })).toBe('');
  });

  test('get advice if they name one version of the certificate', () => {
    expect(advise(`${certbotFolder()}/archive/a.example/fullchain1.pem`, {})).toContain('its live folder');
  });
});
