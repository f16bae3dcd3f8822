import { X509Certificate } from 'node:crypto';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { OpenApiCoverage } from '../../support/openapi.ts';
import { eventOf, killSupervisor, startAgain } from '../../support/reattachment.ts';
import { fetchAdmin } from '../../support/status.ts';
import { waitUntil } from '../../support/wait-until.ts';

const fixture = (name: string): string => fileURLToPath(new URL(`../../fixtures/tls/${name}`, import.meta.url));
const dayMs = 86_400_000;
const digitsOf = (ms: number): string => `${new Date(ms).toISOString().slice(0, 19).replace(/\D/g, '')}Z`;

/** Writes a fixture with other dates: 90 days, of which `leftMs` are left. A server does not check its own certificate's signature. */
function writeCertificate(file: string, leftMs: number, name = 'one'): number {
  const { raw, validFrom, validTo } = new X509Certificate(readFileSync(fixture(`${name}.cert.pem`)));
  const untilMs = 1_000 * Math.ceil((Date.now() + leftMs) / 1_000);
  // The fixtures begin with a year of two digits, and end with one of four.
  raw.write(digitsOf(untilMs - 90 * dayMs).slice(2), raw.indexOf(digitsOf(Date.parse(validFrom)).slice(2)));
  raw.write(digitsOf(untilMs), raw.indexOf(digitsOf(Date.parse(validTo))));
  writeFileSync(`${file}.new`, new X509Certificate(raw).toString());
  renameSync(`${file}.new`, file);
  return untilMs;
}

test('the log, the status, the metrics and limpet check show when the certificate that is served expires', async () => {
  const folder = temporaryFolder();
  const file = join(folder, 'shop "1".pem');
  const flags = ['--tls-cert', file, '--tls-key', fixture('one.key.pem')];
  const untilMs = writeCertificate(file, 14 * dayMs);
  const soon = `the certificate from ${file} expires on ${new Date(untilMs).toISOString().slice(0, 10)}`;
  const check = () => runLimpet(['check', ...flags], { folder });
  expect(await check()).toMatchObject({ code: 0, stderr: expect.stringContaining(`warning: ${soon}`) });

  const first = await startCluster({ nodes: 1, balancers: 2, folder, flags });
  await waitUntil(() => String(eventOf(first, 'warning')?.['message']).startsWith(soon), { what: 'the warning' });

  // A new supervisor learns it from the balancers, and a renewal that brings a certificate for another key does not hide it.
  const status = () => runLimpet(['status'], { folder });
  await killSupervisor(first);
  const cluster = await startAgain(first, { nodes: 1, balancers: 2, flags });
  writeCertificate(file, 89 * dayMs, 'two');
  await waitUntil(() => cluster.output().includes('new certificates are refused'), { what: 'the refusal' });
  expect(await status()).toMatchObject({ code: 0, stdout: expect.stringContaining(`warning: ${soon}`) });
  const metrics = (await fetchAdmin(cluster.adminUrl, '/metrics')).body;
  const labels = `{file=${JSON.stringify(file)}}`;
  expect(metrics).toContain(`\nlimpet_certificate_expiry_timestamp_seconds${labels} ${untilMs / 1_000}\n`);
  expect(metrics).toContain(`\nlimpet_certificate_lifetime_seconds${labels} ${(90 * dayMs) / 1_000}\n`);
  const api = new OpenApiCoverage(new URL('../../../docs/openapi.json', import.meta.url));
  expect(api.checkValue('/components/schemas/Status', await cluster.status())).toBeNull();

  const renewedUntil = new Date(writeCertificate(file, 16 * dayMs)).toISOString().slice(0, 10);
  const isRenewed = async () => (await status()).stdout.includes(`${file} is valid until ${renewedUntil}`);
  await waitUntil(isRenewed, { what: 'the renewed certificate' });
  expect(await check()).toMatchObject({ code: 0, stderr: '' });

  writeCertificate(file, 5_000);
  const warnings = () => cluster.events.filter(({ message }) => String(message).includes(`${file} expired on`));
  await waitUntil(() => warnings().length > 0, { what: 'the expiry in the log' });
  expect(await status()).toMatchObject({ code: 0, stdout: expect.stringContaining('so browsers refuse the site') });
  expect(await check()).toMatchObject({ code: 0, stderr: expect.stringContaining('so browsers refuse the site') });
  expect(warnings()).toHaveLength(1);
});
