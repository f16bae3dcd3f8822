import { BlockList, isIP, isIPv6 } from 'node:net';
import { resolve } from 'node:path';
import { domainToASCII } from 'node:url';
import {
  modulePattern,
  namedNetworks,
  parseReplayable,
  parseStore,
  Repository,
  replayableMax,
  type Store,
} from '@limpet/core';
import { availableProcessors } from '@limpet/system';
import { isCipherList } from '@limpet/transport';
import { durationPattern, formatDuration, formatSize, parseDuration, parseSize, sizePattern } from './quantities.ts';
import type { OptionReader, Schema } from './reader.ts';

const single = { unit: null, repeatable: false } as const;

/** Objects give an empty string, because one from a file may override `toString`. */
export const textOf = (written: unknown): string =>
  typeof written === 'object' && written !== null ? '' : String(written);

function readWhole(written: unknown, min: number, max: number): number | undefined {
  const number = typeof written === 'string' && /^\d{1,15}$/.test(written.trim()) ? Number(written) : written;
  return typeof number === 'number' && Number.isInteger(number) && number >= min && number <= max ? number : undefined;
}

export const whole = (min: number, max: number): OptionReader<number> => ({
  ...single,
  placeholder: '<n>',
  allowed: `a whole number from ${min} to ${max}`,
  schema: { type: 'integer', minimum: min, maximum: max },
  read: (written) => readWhole(written, min, max),
});

/** A limit, or 0 (or `off`) for none. */
export const wholeOrAny = (max: number): OptionReader<number> => ({
  ...whole(0, max),
  read: (written) => (readSwitch(written) === false ? 0 : readWhole(written, 0, max)),
});

export const wholeOrAuto = (min: number, max: number): OptionReader<number> => ({
  ...single,
  placeholder: '<n|auto>',
  allowed: `a whole number from ${min} to ${max}, or auto (one per CPU core, at least two)`,
  schema: { anyOf: [{ type: 'integer', minimum: min, maximum: max }, { const: 'auto' }] },
  read: (written) =>
    textOf(written).toLowerCase() === 'auto'
      ? Math.min(max, Math.max(2, availableProcessors()))
      : readWhole(written, min, max),
});

const percentPattern = /^\d{1,3}(?:\.\d{1,4})? ?%$/;
const readPercent = (written: unknown): number | undefined =>
  typeof written === 'string' && percentPattern.test(written) ? Number.parseFloat(written) / 100 : undefined;

/** From 0 to 1, or in percent. */
export const share: OptionReader<number> = {
  ...single,
  placeholder: '<share>',
  allowed: 'a number from 0 to 1, such as 0.01 or 1%',
  schema: { type: ['number', 'string'], pattern: percentPattern.source, minimum: 0, maximum: 1 },
  read(written) {
    const number =
      typeof written === 'string' && /^(?:0|1|0?\.\d{1,6}|1\.0{1,6})$/.test(written)
        ? Number(written)
        : (readPercent(written) ?? written);
    return typeof number === 'number' && number >= 0 && number <= 1 ? number : undefined;
  },
};

/** `, such as 10s or 30m`, with only those examples that are in the range. */
function suchAs(examples: string, parse: (text: string) => number | undefined, min: number, max: number): string {
  const valid = examples.split(' ').filter((text) => Number(parse(text)) >= min && Number(parse(text)) <= max);
  const shown = valid.slice(0, 3).join(', ');
  return shown === '' ? '' : `, such as ${shown.replace(/, (?=\w+$)/, ' or ')}`;
}

/** Reads a time, in milliseconds. */
export type DurationReader = OptionReader<number> & { readonly placeholder: '<time>' };

export const duration = (minMs: number, maxMs: number): DurationReader => ({
  ...single,
  placeholder: '<time>',
  unit: 'ms, s, m, h or d; a bare number is ms',
  allowed: `a time from ${formatDuration(minMs)} to ${formatDuration(maxMs)}${suchAs('500ms 10s 30m 12h', parseDuration, minMs, maxMs)}`,
  schema: { type: ['string', 'integer'], pattern: durationPattern, minimum: 0 },
  read(written) {
    const ms = parseDuration(textOf(written));
    return ms !== undefined && ms >= minMs && ms <= maxMs ? ms : undefined;
  },
});

/** Also accepts `off`, and what `zero` reads as 0. `meaning` is for the help text. */
const orZero = <Reader extends OptionReader<number>>(some: Reader, zero: Reader, meaning: string): Reader => ({
  ...some,
  allowed: `0 for ${meaning}, or ${some.allowed}`,
  read: (written, folder) =>
    readSwitch(written) === false ? 0 : (zero.read(written, folder) ?? some.read(written, folder)),
});

/** Also accepts 0 or `off`. `zero` is their meaning in the help text. */
export const durationOrNever = (minMs: number, maxMs: number, zero = 'never'): DurationReader =>
  orZero(duration(minMs, maxMs), duration(0, 0), zero);

/** A size in bytes. */
export const size = (minBytes: number, maxBytes: number): OptionReader<number> => ({
  ...single,
  placeholder: '<size>',
  unit: 'k, m or g, in steps of 1024; a bare number is bytes',
  allowed: `a size from ${formatSize(minBytes)} to ${formatSize(maxBytes)}${suchAs('512 16k 10m 512m 2g', parseSize, minBytes, maxBytes)}`,
  schema: { type: ['string', 'integer'], pattern: sizePattern, minimum: 0 },
  read(written) {
    const bytes = parseSize(textOf(written));
    return bytes !== undefined && bytes >= minBytes && bytes <= maxBytes ? bytes : undefined;
  },
});

/** A size, or 0 (or `off`) for any. */
export const sizeOrAny = (minBytes: number, maxBytes: number): OptionReader<number> =>
  orZero(size(minBytes, maxBytes), size(0, 0), 'no limit');

const wordsForOn = ['true', 'yes', 'on', '1'];
const wordsForOff = ['false', 'no', 'off', '0'];

/** Returns undefined for anything but a spelling of on or off. */
export function readSwitch(written: unknown): boolean | undefined {
  const word = textOf(written).trim().toLowerCase();
  if (wordsForOn.includes(word)) return true;
  return wordsForOff.includes(word) ? false : undefined;
}

/** The values that editors suggest for a switch. */
const switchValues: readonly unknown[] = [true, false, 'yes', 'no', 'on', 'off'];

export const toggle: OptionReader<boolean> = {
  ...single,
  placeholder: '',
  isSwitch: true,
  allowed: 'true or false',
  schema: { enum: switchValues },
  read: (written) => (written === '' ? true : readSwitch(written)),
};

/** If the choices include `on` or `off`, the other spellings of a switch are accepted for them. */
export function choice<T extends string>(...of: readonly T[]): OptionReader<T> {
  const meaning = (written: unknown): string => {
    const isOn = readSwitch(written);
    return isOn === undefined ? textOf(written).toLowerCase() : isOn ? 'on' : 'off';
  };
  const switches = switchValues.filter((one) => of.some((word) => word === meaning(one)));
  return {
    ...single,
    placeholder: `<${of.join('|')}>`,
    allowed: of.join(' or '),
    schema: { enum: [...new Set([...of, ...switches])] },
    read: (written) => of.find((one) => one === written) ?? of.find((one) => one === meaning(written)),
  };
}

/** A switch whose flag takes a value, so that it can be on by default. */
export const onOff = choice('on', 'off');

/** Error messages omit the value, because it may contain a password. */
export const store: OptionReader<Store> = {
  ...single,
  placeholder: '<buddy|memory|sealed|redis://|memcached://>',
  allowed: 'buddy, memory, sealed or the URL of an external store',
  schema: { type: 'string' },
  read(written, folder) {
    const text = textOf(written);
    const found = parseStore(modulePattern.test(text) ? resolve(folder, text) : text);
    return found instanceof Repository || typeof found === 'string' ? found : undefined;
  },
  explain(written) {
    const found = parseStore(textOf(written));
    return typeof found === 'object' && 'why' in found ? [found.why] : [];
  },
};

export const text = (placeholder: string, allowed: string, pattern: RegExp): OptionReader<string> => ({
  ...single,
  placeholder,
  allowed,
  schema: { type: 'string', pattern: pattern.source },
  read: (written) => (typeof written === 'string' && pattern.test(written) ? written : undefined),
});

export const tokenPattern = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]{1,64}$/;
export const cookieName = text('<name>', "a cookie name (letters, digits and -_.!#$%&'*+^`|~)", tokenPattern);
export const headerName = text('<name>', "a header name (letters, digits and -_.!#$%&'*+^`|~)", tokenPattern);

export const ciphers: OptionReader<string> = {
  ...single,
  placeholder: '<list>',
  allowed: 'an OpenSSL cipher list, such as ECDHE+AESGCM:AES128-GCM-SHA256',
  schema: { type: 'string', minLength: 1 },
  read: (written) => (typeof written === 'string' && isCipherList(written) ? written : undefined),
};

export const path = (placeholder: string): OptionReader<string> => ({
  ...single,
  placeholder,
  allowed: 'a path',
  schema: { type: 'string', minLength: 1 },
  // A NUL would cut the path short in the kernel.
  read: (written, folder) =>
    typeof written === 'string' && written !== '' && !written.includes('\0') ? resolve(folder, written) : undefined,
});

function partsOf(written: unknown): readonly unknown[] | undefined {
  const parts: unknown = typeof written === 'string' ? written.split(',').map((part) => part.trim()) : written;
  return Array.isArray(parts) ? parts : undefined;
}

/** One text, or several in an array. */
const texts: Schema = { type: ['string', 'array'], items: { type: 'string' } };

/** Reads a JSON array or comma-separated text. `readOne` returns undefined for an invalid item. */
export function list<T>(
  placeholder: string,
  allowed: string,
  readOne: (one: string, folder: string) => T | undefined,
): OptionReader<readonly T[]> {
  return {
    unit: null,
    placeholder,
    allowed,
    schema: texts,
    repeatable: true,
    read(written, folder) {
      const parts = partsOf(written);
      if (parts === undefined) return undefined;
      const values: T[] = [];
      for (const part of parts) {
        if (part === '') continue;
        const value = typeof part === 'string' ? readOne(part, folder) : undefined;
        if (value === undefined) return undefined;
        values.push(value);
      }
      return values;
    },
  };
}

export const paths: OptionReader<readonly string[]> = list('<file>', 'one or more paths', (one, folder) =>
  one.includes('\0') ? undefined : resolve(folder, one),
);

/** In lower case and without a final dot, as a balancer compares them. */
export const hostNames: OptionReader<readonly string[]> = list(
  '<name>',
  'host names such as shop.example, without a port or a wildcard, separated by commas',
  (one) => {
    const name = /[/?#\\]/.test(one) ? '' : domainToASCII(one.replace(/\.$/, ''));
    return /^[a-z0-9_-]+(?:\.[a-z0-9_-]+)*$/.test(name) ? name : undefined;
  },
);

export const networks: OptionReader<readonly string[]> = list(
  '<network>',
  `addresses, networks or ${Object.keys(namedNetworks).join(', ')}, such as 10.0.0.0/8 or ::1, separated by commas`,
  (one) => (Object.hasOwn(namedNetworks, one) || isNetwork(one) ? one : undefined),
);

const allRoutes: OptionReader<readonly string[]> = list(
  '<route>',
  `at most ${replayableMax} routes such as "POST /cart/*": a method, a space and a path, separated by commas`,
  (one) => (typeof parseReplayable(one) === 'string' ? undefined : one),
);

/** Routes in the spelling of core/routing/retry.ts. */
export const routes: OptionReader<readonly string[]> = {
  ...allRoutes,
  read(written, folder) {
    const values = allRoutes.read(written, folder);
    return values !== undefined && values.length <= replayableMax ? values : undefined;
  },
  explain: (written) =>
    (partsOf(written) ?? [])
      .filter((part) => part !== '')
      .map((part) => (typeof part === 'string' ? parseReplayable(part) : `${JSON.stringify(part)} is not a string`))
      .filter((route) => typeof route === 'string'),
};

/** Whether `text` is an IP address or an address with a prefix length. */
export function isNetwork(text: string): boolean {
  const [address = '', prefix, ...more] = text.split('/');
  if (isIP(address) === 0 || more.length > 0) return false;
  if (prefix === undefined) return true;
  if (!/^\d{1,3}$/.test(prefix)) return false;
  try {
    new BlockList().addSubnet(address, Number(prefix), isIPv6(address) ? 'ipv6' : 'ipv4');
    return true;
  } catch {
    return false;
  }
}

/** Words as a shell would split them: blanks separate, quotes keep together. A JSON array is taken as it is. */
export const words: OptionReader<readonly string[]> = {
  ...single,
  isVerbatim: true,
  placeholder: '"<args>"',
  allowed: 'arguments separated by spaces, with matching quotes',
  schema: texts,
  read(written) {
    if (Array.isArray(written)) return written.every((one) => typeof one === 'string') ? written : undefined;
    return typeof written === 'string' ? splitWords(written) : undefined;
  },
};

/** Undefined when a quote is not closed. */
export function splitWords(line: string): readonly string[] | undefined {
  const found = line.match(/(?:[^\s"']+|"[^"]*"|'[^']*')+/g) ?? [];
  const parts = found.map((word) =>
    word.replace(/"([^"]*)"|'([^']*)'/g, (_, double, simple) => double ?? simple ?? ''),
  );
  const left = line.replace(/"[^"]*"|'[^']*'/g, '');
  return /["']/.test(left) ? undefined : parts;
}
