import { expect, test } from 'vitest';
import { SessionFindings } from './session-findings.ts';

test("reports the secret beside an app's own store once the app is ready, unless several middlewares share its cookie", () => {
  const findings = new SessionFindings('JSESSIONID');
  findings.inOwnStore('express-session', 'connect.sid', {});
  findings.signsUnadopted('admin', () => ['only']);
  for (const tenant of ['a', 'b', 'c']) findings.signsUnadopted('connect.sid', () => [tenant]);
  expect(findings.current?.secrets).toEqual([]);
  findings.appReady();
  expect(findings.current?.secrets).toEqual([['admin', ['only']]]);
});
