import { resolve } from 'node:path';
import { mainVersion, type UpstreamPlan, upstreamWeightMax } from '@limpet/core';
import { type FieldsResult, isRecord, nestedReader, refusal, shape, show, under } from '../parsing/fields.ts';
import { textOf, toggle, whole } from '../parsing/option-readers.ts';
import type { NestedValue, OptionReader, Problem } from '../parsing/reader.ts';
import { versionName } from './version-options.ts';

/** A larger pool should use a host name that resolves to all its addresses. */
const upstreamsMax = 1_000;

/** The limit of macOS; Linux allows 107. Node cuts a longer path without an error. */
const socketPathBytesMax = 103;

const namePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;
const example = 'an upstream such as n1=http://127.0.0.1:8081 or "n1=https://10.0.0.5;weight=2"';

const address: OptionReader<string> = {
  placeholder: '<url>',
  unit: null,
  repeatable: false,
  allowed:
    'http:// or https:// with a host, a port if it is not the usual one, and no path (see upstreamPath); or unix:/run/app.sock',
  schema: { type: 'string', pattern: String.raw`^[hH][tT][tT][pP][sS]?://[^\s/?#@\\]+/?$|^unix:.+$` },
  read: (written, folder) =>
    typeof written === 'string' ? (readSocket(written, folder) ?? readAddress(written)) : undefined,
  // The message omits the URL, because it contains credentials.
  explain: (written) =>
    textOf(written).includes('@')
      ? ['it has a user name or password, which is not used here']
      : textOf(written).startsWith('unix:')
        ? [`a socket needs a path of at most ${socketPathBytesMax} bytes, as an absolute path`]
        : [],
};

/** Returns `unix:` with an absolute path. */
function readSocket(written: string, folder: string): string | undefined {
  if (!/^unix:[^\0]+$/.test(written)) return undefined;
  const path = resolve(folder, written.slice('unix:'.length));
  return Buffer.byteLength(path) > socketPathBytesMax ? undefined : `unix:${path}`;
}

/** Returns the URL with an explicit port, or undefined if it has more than scheme, host and port. */
function readAddress(written: string): string | undefined {
  if (!/^https?:\/\/[^\s/?#@\\]+\/?$/i.test(written) || !URL.canParse(written)) return undefined;
  const { protocol, hostname, port } = new URL(written);
  return port === '0' ? undefined : `${protocol}//${hostname}:${port || (protocol === 'https:' ? 443 : 80)}`;
}

export const upstreamShape = shape({
  main: 'url',
  allowed: example,
  fields: {
    url: {
      reader: address,
      byDefault: null,
      isRequired: true,
      means: 'Address of the upstream. Limpet resolves the host name at intervals and uses all its addresses.',
      effect: 'If the URL begins with https, Limpet verifies the certificate of the upstream.',
    },
    weight: {
      reader: whole(0, upstreamWeightMax),
      byDefault: '1',
      means: 'Relative share of new users.',
      effect: 'Weight 2 gets twice as many as weight 1. Weight 0 serves only the users that it already has.',
    },
    backup: {
      reader: toggle,
      byDefault: 'false',
      means: 'The upstream gets new users only while no other one can take them.',
      effect: 'Its users stay when the others recover, unless `failback` is set.',
    },
    requests: {
      reader: whole(1, 1_000_000),
      byDefault: null,
      means: 'Maximum concurrent requests to this upstream, over all balancers.',
      effect: 'Other upstreams take the excess. By default there is no limit.',
    },
    version: {
      reader: versionName,
      byDefault: null,
      means: 'Version that the upstream runs. `versions` assigns users to it.',
      effect: 'By default the upstream belongs to the main version, which serves all other users.',
    },
  },
  plan: ({ requests, version, backup, ...same }): Omit<UpstreamPlan, 'name'> => ({
    ...same,
    requestsMax: requests,
    ...(backup && { isBackup: true }),
    ...(version !== null && version !== mainVersion && { version }),
  }),
});

/** Each upstream is an object or a one-line string. */
function readUpstreams(written: unknown, folder: string): FieldsResult<readonly UpstreamPlan[]> {
  const named = isRecord(written) ? Object.entries(written) : readLines(written);
  if (named.length > upstreamsMax) return refusal(` has ${named.length} upstreams: at most ${upstreamsMax}`);
  const plans: UpstreamPlan[] = [];
  const problems: Problem[] = [];
  const parts: NestedValue[] = [];
  const names = new Set<string>();
  for (const [name, value] of named) {
    if (!namePattern.test(name)) {
      const line = name === '' ? show(value) : `${name}=${show(value)}`;
      // Credentials are removed from the message.
      problems.push({ path: [], says: `: ${line.replace(/\/\/.*@/, '//…@')} is not ${example}` });
      continue;
    }
    if (names.has(name)) problems.push({ path: [name], says: ' appears twice: each upstream needs its own name' });
    names.add(name);
    const reading = upstreamShape.read(value, folder);
    problems.push(...under(name, reading.problems));
    parts.push(...under(name, reading.parts));
    if (reading.value !== undefined) plans.push({ name, ...reading.value });
  }
  return { value: plans, problems, parts };
}

/** Splits `n1=http://127.0.0.1:8081` into name and value. */
function readLines(written: unknown): readonly (readonly [string, unknown])[] {
  const lines: readonly unknown[] = typeof written === 'string' ? written.split(',') : [written].flat();
  return lines
    .filter((one) => one !== '')
    .map((one) => {
      const [, name = '', value] = typeof one === 'string' ? (/^([^=]*)=(.*)$/s.exec(one.trimStart()) ?? []) : [];
      return [name, value ?? one];
    });
}

export const upstreams = nestedReader(
  {
    placeholder: '<name=url>',
    allowed: `${example}, each with its own name`,
    schema: {
      type: ['object', 'array'],
      propertyNames: { pattern: namePattern.source },
      additionalProperties: { anyOf: [{ type: 'string' }, upstreamShape.schema] },
      items: { type: 'string' },
    },
    repeatable: true,
  },
  readUpstreams,
);
