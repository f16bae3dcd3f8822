import type { HealthCheck } from '@limpet/core';
import { shape } from '../../parsing/fields.ts';
import { duration, readSwitch, text, textOf, whole } from '../../parsing/option-readers.ts';
import type { OptionReader } from '../../parsing/reader.ts';

interface HealthCheckFields {
  readonly path: string;
  readonly status: string;
  readonly body: string | null;
  readonly every: number;
  readonly timeout: number;
  readonly fall: number;
  readonly rise: number;
}

const codes = /^[1-5]\d\d(?:-[1-5]\d\d)?$/;

const status: OptionReader<string> = {
  ...text('<codes>', 'a status code or a range of them, such as 200 or 200-399', codes),
  schema: { type: ['string', 'integer'], pattern: codes.source, minimum: 100, maximum: 599 },
  read(written) {
    const text = textOf(written);
    const [from = '', to = from] = text.split('-');
    return codes.test(text) && from <= to ? text : undefined;
  },
};

const allowed = 'off, or a path such as /health or "/health;every=5s;status=200"';

export const healthCheckShape = shape<HealthCheckFields, HealthCheck>({
  main: 'path',
  allowed,
  fields: {
    path: {
      reader: text('<path>', 'a path such as /health, with a query if need be', /^\/[!-~]{0,1023}$/),
      byDefault: null,
      isRequired: true,
      means: 'What is asked for, by GET.',
      effect: 'A path that asks the database finds more, and takes all upstreams out when the database is slow.',
    },
    status: {
      reader: status,
      byDefault: '200-399',
      means: 'Status codes of an upstream that serves.',
      effect: 'Others count as failures.',
    },
    body: {
      reader: text('<text>', 'a text of 1 to 256 characters', /^[\s\S]{1,256}$/),
      byDefault: null,
      means: 'A text that the answer must contain.',
      effect: 'Unset: any answer with such a status will do.',
    },
    every: {
      reader: duration(100, 3_600_000),
      byDefault: '2s',
      means: 'Time from one check of an upstream to the next, a little more or less each time.',
      effect: 'Shorter: a failure is found sooner, and the upstream answers more of them.',
    },
    timeout: {
      reader: duration(10, 600_000),
      byDefault: '2s',
      means: 'Time that an answer may take.',
      effect: 'Longer: a hung upstream is found later.',
    },
    fall: {
      reader: whole(1, 100),
      byDefault: '3',
      means: 'Failures in a row after which an upstream is down.',
      effect: 'More: it is found later, and one lost answer takes nobody out.',
    },
    rise: {
      reader: whole(1, 100),
      byDefault: '2',
      means: 'Successes in a row after which it is up again.',
      effect: 'More: it comes back later.',
    },
  },
  plan: ({ every, timeout, ...same }) => ({ ...same, everyMs: every, timeoutMs: timeout }),
});

const isOff = (written: unknown): boolean => readSwitch(written) === false;

export const healthCheck: OptionReader<HealthCheck | 'off'> = {
  placeholder: '<path>',
  unit: null,
  allowed,
  schema: { anyOf: [{ type: 'string' }, healthCheckShape.schema] },
  repeatable: false,
  read(written, folder) {
    if (isOff(written)) return 'off';
    return healthCheckShape.read(written, folder).value;
  },
  inspect: (written, folder) => (isOff(written) ? { problems: [], parts: [] } : healthCheckShape.read(written, folder)),
};
