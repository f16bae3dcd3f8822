import { describe, expect, test } from 'vitest';
import { findMissingInternals, takeSamples } from './node-internals.ts';

describe("the check of Node's private fields", () => {
  test('finds all of them in this Node', () => {
    expect(findMissingInternals()).toEqual([]);
  });

  test.each([
    ['response', '_contentLength', 'a client may wait'],
    ['response', 'chunkedEncoding', 'a client may wait'],
    ['response', 'shouldKeepAlive', "the app's calls to its own port"],
    ['request', 'upgrade', 'a WebSocket may not save'],
    ['server', '_connections', "the app's server.close()"],
    ['socket', '_server', "the app's server.close()"],
  ] as const)('names a missing %s.%s and the promise that depends on it', (owner, field, risk) => {
    const samples = takeSamples();
    Reflect.deleteProperty(samples[owner], field);
    expect(findMissingInternals(samples)).toEqual([expect.stringContaining(`lacks ${owner}.${field}, so ${risk}`)]);
  });
});
