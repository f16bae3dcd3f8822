import Module from 'node:module';
import { Socket } from 'node:net';
import { describe, expect, test } from 'vitest';
import { findMissingInternals } from './node-internals.ts';

describe("the check of Node's private fields", () => {
  test('finds all of them in this Node', () => {
    expect(findMissingInternals()).toEqual([]);
  });

  test('names a missing field and the promise that depends on it', () => {
    const response = { _header: null, _hasBody: true };
    expect(findMissingInternals({ socket: new Socket(), response, module: Module.prototype })).toEqual([
      expect.stringContaining('lacks response._contentLength, so a client may wait for the rest of a response'),
    ]);
  });
});
