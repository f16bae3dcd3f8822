import type { HealthCheck } from '@limpet/core';
import { nestedReader, shape } from '../parsing/fields.ts';
import { duration, readSwitch, text, textOf, whole } from '../parsing/option-readers.ts';
import type { OptionReader } from '../parsing/reader.ts';
import { headers, hostHeader } from './header-options.ts';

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

export const healthCheckShape = shape({
  main: 'path',
  allowed,
  fields: {
    path: {
      reader: text('<path>', 'a path such as /health, with an optional query', /^\/[!-~]{0,1023}$/),
      byDefault: null,
      isRequired: true,
      means: 'Path that the check requests with GET.',
      effect:
        'A path that queries the database detects more failures, but marks all upstreams down when the database is slow.',
    },
    host: {
      reader: hostHeader,
      byDefault: null,
      means: "Host header of the check, for virtual hosts and Django's ALLOWED_HOSTS.",
      effect: "By default it is the name in `upstreamHost`, or else the host in the upstream's URL.",
    },
    port: {
      reader: whole(1, 65_535),
      byDefault: null,
      means: 'Port that the check connects to, such as a management port.',
      effect: "By default it is the upstream's port. The protocol is always the upstream's.",
    },
    header: {
      reader: headers,
      byDefault: null,
      means: 'Extra headers for the check. A flag can set one, and a file any number.',
      effect: 'Checks do not send the headers in `requestHeader`.',
    },
    status: {
      reader: status,
      byDefault: '200-399',
      means: 'Status codes of a healthy upstream.',
      effect: 'Other status codes count as failures.',
    },
    body: {
      reader: text('<text>', 'a text of 1 to 256 characters', /^[\s\S]{1,256}$/),
      byDefault: null,
      means: 'Text that the response body must contain.',
      effect: 'By default only the status is checked.',
    },
    every: {
      reader: duration(100, 3_600_000),
      byDefault: '2s',
      means: 'Interval between checks of an upstream, with some jitter.',
      effect: 'A shorter interval detects failures sooner and puts more load on the upstream.',
    },
    timeout: {
      reader: duration(10, 600_000),
      byDefault: '2s',
      means: 'Time limit for the response.',
      effect: 'With a longer time, a hung upstream is detected later.',
    },
    fall: {
      reader: whole(1, 100),
      byDefault: '3',
      means: 'Failures in a row after which an upstream is down.',
      effect: 'A higher number tolerates single failures and detects an outage later.',
    },
    rise: {
      reader: whole(1, 100),
      byDefault: '2',
      means: 'Successes in a row after which an upstream is up again.',
      effect: 'With a higher number, the upstream returns later.',
    },
  },
  plan: ({ every, timeout, host, port, header, ...same }): HealthCheck => ({
    ...same,
    everyMs: every,
    timeoutMs: timeout,
    ...(host !== null && { host }),
    ...(port !== null && { port }),
    ...(header !== null && { headers: header }),
  }),
});

export const healthCheck = nestedReader<HealthCheck | 'off'>(
  {
    placeholder: '<path>',
    allowed,
    schema: { anyOf: [{ type: 'string' }, healthCheckShape.schema] },
  },
  (written, folder) =>
    readSwitch(written) === false ? { value: 'off', problems: [], parts: [] } : healthCheckShape.read(written, folder),
);
