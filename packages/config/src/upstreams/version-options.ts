import { isVersionName, type Shares, type VersionRules, versionNamePattern } from '@limpet/core';
import { type FieldsResult, isRecord, nestedReader, shape, show } from '../parsing/fields.ts';
import { cookieName, headerName, text, whole } from '../parsing/option-readers.ts';
import type { NestedValue, Problem } from '../parsing/reader.ts';

const percent = whole(0, 100);
const allowed = 'whole percentages of new users by version, adding up to at most 100: v2=5 or v2=5,v3=10';

export const versionName = text(
  '<version>',
  'a name of letters, digits, dot, dash and underscore, 32 at most',
  versionNamePattern,
);

function readShares(written: unknown, folder: string): FieldsResult<Shares> {
  const problems: Problem[] = [];
  const parts: NestedValue[] = [];
  const shares: Record<string, number> = {};
  for (const [name, given] of isRecord(written) ? Object.entries(written) : readLine(written)) {
    const share = percent.read(typeof given === 'string' ? given.replace(/\s*%\s*$/, '') : given, folder);
    if (!isVersionName(name) || given === null) problems.push({ path: [], says: ` has ${show(name)}: ${allowed}` });
    else if (Object.hasOwn(shares, name)) problems.push({ path: [name], says: ' appears twice' });
    else if (share === undefined)
      problems.push({ path: [name], says: ` is ${show(given)}: expected ${percent.allowed}` });
    else {
      shares[name] = share;
      parts.push({ path: [name], text: `${share} %`, origin: null });
    }
  }
  const sum = Object.values(shares).reduce((all, share) => all + share, 0);
  if (sum > 100) problems.push({ path: [], says: ` has ${sum} percent: the shares must add up to at most 100` });
  return { value: shares, problems, parts: parts.length > 0 ? parts : [{ path: [], text: 'none', origin: null }] };
}

/** `v2=5,v3=10`. */
function readLine(written: unknown): readonly (readonly [string, unknown])[] {
  if (written === '') return [];
  if (typeof written !== 'string') return [[show(written), null]];
  return written.split(',').map((one) => {
    const [, name = '', share] = /^\s*([^=]*)=(.*)$/s.exec(one) ?? [];
    return share === undefined ? [one, null] : [name, share];
  });
}

const shares = nestedReader(
  {
    placeholder: '<version=percent>',
    allowed,
    schema: {
      type: ['object', 'string'],
      propertyNames: versionName.schema,
      additionalProperties: percent.schema,
    },
  },
  readShares,
);

export const versionsShape = shape({
  main: 'shares',
  allowed: `${allowed}, or an object with shares, header and cookie`,
  fields: {
    shares: {
      reader: shares,
      byDefault: '',
      means: 'Percentage of new users for each version. The others go to the upstreams without a version.',
      effect: 'Users keep their version, even when its share becomes 0.',
    },
    header: {
      reader: headerName,
      byDefault: null,
      means: 'Request header whose value names the version that a new user sees.',
      effect: 'It takes precedence over the cookie and the shares.',
    },
    cookie: {
      reader: cookieName,
      byDefault: null,
      means: 'Cookie whose value names the version that a new user sees.',
      effect: 'It takes precedence over the shares.',
    },
  },
  plan: ({ header, ...same }): VersionRules => ({ ...same, header: header?.toLowerCase() ?? null }),
});

export const versions = nestedReader(
  {
    placeholder: '<version=percent>',
    allowed: 'shares such as v2=5, or "v2=5;header=X-Version;cookie=version"',
    schema: { anyOf: [{ type: 'string' }, versionsShape.schema] },
  },
  versionsShape.read,
);
