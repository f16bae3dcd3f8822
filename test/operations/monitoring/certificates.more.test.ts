import { join } from 'node:path';
import { expect, test } from 'vitest';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { dayMs, tlsFixture, writeCertificate } from '../../support/monitoring/dated-certificate.ts';
import { OpenApiCoverage } from '../../support/openapi.ts';
import { eventOf, killSupervisor, startAgain } from '../../support/reattachment.ts';
import { fetchAdmin } from '../../support/status.ts';
import { waitUntil } from '../../support/wait-until.ts';

test('the log, the status, the metrics and limpet check show when the certificate that is served expires', async () => {
  const folder = temporaryFolder();
  const file = join(folder, 'shop "1".pem');
  const flags = ['--tls-cert', file, '--tls-key', tlsFixture('one.key.pem')];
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
