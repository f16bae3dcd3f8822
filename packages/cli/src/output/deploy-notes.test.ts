import { describe, expect, test } from 'vitest';
import { describeCanaries, describeFailures, describeRefusals } from './deploy-notes.ts';

const main = { name: 'v2', share: null, keptUntilMs: null, nodes: ['n3'], requests: 400, errors: 9 };
const kept = { ...main, name: 'v1', share: 0, keptUntilMs: 1 };
const old = { name: 'v1', requests: 900, errors: 1, file: '/my shop/old.js', isPushed: false };
const appFile = '/shop/new.js';

describe('the end of a deploy', () => {
  test.each([
    ["run limpet deploy '/my shop/old.js'", [main], old],
    ['run limpet rollback', [main, kept], old],
    ['run limpet rollback --previous', [main, kept], { ...old, isPushed: true }],
    ['restore the old files, and run limpet deploy', [main], { ...old, file: appFile }],
  ])('counts the failures of both versions, and advises to %s', (advice, versions, replaced) => {
    expect(describeFailures({ versions, appFile }, 'v2', replaced)).toEqual([
      `v2 has failed 9 of 400 requests, and v1 had failed 1 of 900 requests. To go back, ${advice}`,
    ]);
  });

  test('gives no such advice without failures, or after a rollback', () => {
    expect(describeFailures({ versions: [{ ...main, errors: 0 }], appFile }, 'v2', old)).toEqual([]);
    expect(describeFailures({ versions: [main], appFile }, 'v3', old)).toEqual([]);
  });

  test('names the refusals of a queue, with the way back unless the version is rolled back', () => {
    const made = { ...main, refused: 412 };
    const counts = '--node-requests has refused 412 requests for v2 with status 503, and had refused 0 for v1';
    expect(describeRefusals({ versions: [made, kept], appFile }, made, old)).toEqual([
      expect.stringMatching(new RegExp(`^${counts}\\. .* To go back, run limpet rollback$`)),
    ]);
    expect(describeRefusals({ versions: [kept], appFile }, made, old)).toEqual([counts]);
    expect(describeRefusals({ versions: [main], appFile }, main, { ...old, refused: 3 })).toEqual([]);
  });

  test('names a canary with its share, and takes no kept version for one', () => {
    expect(describeCanaries({ versions: [main, kept, { ...main, name: 'rc', share: 50 }], appFile }, ['v2'])).toEqual([
      'the canary rc still serves its users, and gets 50 % of the new ones. To end it, run limpet canary recall rc',
    ]);
  });
});
