import { expect, test } from 'vitest';
import { ServedCertificates } from './served-certificates.ts';

const hourMs = 3_600_000;
const old = { file: 'shop.pem', validFromMs: 0, validUntilMs: 60 * hourMs };
const renewed = { file: 'shop.pem', validFromMs: 40 * hourMs, validUntilMs: 100 * hourMs };

test('shows the old certificate for as long as one balancer serves it', () => {
  const late = { certificates: [old] };
  // A balancer of an earlier release reports none.
  const served = new ServedCertificates([{ certificates: [renewed] }, late, {}]);
  expect(served.describe(55 * hourMs)).toEqual([{ ...old, warning: expect.stringContaining('expires on') }]);
  late.certificates = [renewed];
  expect(served.describe(55 * hourMs)).toEqual([renewed]);
});

test('tells once that a certificate expires soon, once that it has expired, and the same of its successor', () => {
  const balancer = { certificates: [old] };
  const served = new ServedCertificates([balancer, balancer]);
  const newsAt = (hour: number) => served.takeNews(hour * hourMs).map((line) => /expire[sd]/.exec(line)?.[0]);
  expect([49, 51, 59, 61, 62].map(newsAt)).toEqual([[], ['expires'], [], ['expired'], []]);
  balancer.certificates = [renewed];
  expect([63, 91, 92].map(newsAt)).toEqual([[], ['expires'], []]);
});
