import type { HealthCheck, Stickiness, UpstreamPlan, VersionRules } from '@limpet/core';
import type { Option } from '../../parsing/option.ts';
import { choice, duration, path, toggle } from '../../parsing/option-readers.ts';
import { healthCheck } from './health-check-options.ts';
import { stickiness } from './stickiness-options.ts';
import { upstreams } from './upstream-options.ts';
import { versions } from './version-options.ts';

/** How programs that Limpet did not start are used. Times are milliseconds, paths absolute. */
export interface PoolSettings {
  readonly upstream: readonly UpstreamPlan[];
  readonly stickiness: readonly Stickiness[];
  readonly versions: VersionRules | null;
  readonly failback: boolean;
  readonly healthCheck: HealthCheck | 'off';
  readonly slowStart: number;
  readonly upstreamCa: string | null;
  readonly upstreamVerify: 'on' | 'off';
}

const hour = 3_600_000;

/** The part of the options table that each pool may have for itself, too. */
export const poolOptions: { readonly [K in keyof PoolSettings]: Option<PoolSettings[K]> } = {
  upstream: {
    reader: upstreams,
    byDefault: '',
    means:
      'A program that Limpet did not start, and its name; may be repeated. Users are spread over them, each stays with one. They stand in the place of an app.',
    effect: '"n2=http://10.0.0.5:8080;weight=2" gets twice as many new users as others.',
  },
  stickiness: {
    reader: stickiness,
    byDefault: 'insert',
    means:
      'How a request finds the upstream that has its session, in order of preference: route (its name stands in the cookie, as with Tomcat), learn (the id is remembered), insert (a cookie of our own), hash, ip; or none. It also holds for the nodes of an app, for users without a session of Limpet.',
    effect:
      'none: each request goes to the less busy of two. Unset, for the nodes of an app: by the session id that the app gives out, else by a cookie of Limpet.',
  },
  versions: {
    reader: versions,
    byDefault: null,
    means:
      'Which users see which version, where some upstreams have a `version`: shares of the new ones, and a header and a cookie that name one.',
    effect: 'Whoever has seen one stays there. Unset: new users see the upstreams without one.',
  },
  failback: {
    reader: toggle,
    byDefault: 'false',
    means: 'An upstream that serves again gets back the users whom others took over from it.',
    effect: 'Unset: they stay where they are, with what they have done there.',
  },
  healthCheck: {
    reader: healthCheck,
    byDefault: 'off',
    means: 'Path that every upstream is asked for again and again, to find out whether it serves.',
    effect: 'off: an upstream is judged by its answers to users alone.',
  },
  slowStart: {
    reader: duration(0, hour),
    byDefault: '10s',
    means: 'Time over which an upstream that is up again gets its share of new users little by little.',
    effect: 'Longer: more time to fill caches. 0: all of it at once.',
  },
  upstreamCa: {
    reader: path('<file>'),
    byDefault: null,
    means: 'File of certificates, PEM, by which https upstreams are verified, beside the usual ones.',
    effect: 'Unset: the usual ones, and what NODE_EXTRA_CA_CERTS names.',
  },
  upstreamVerify: {
    reader: choice('on', 'off'),
    byDefault: 'on',
    means: 'Certificates of https upstreams are verified.',
    effect: 'off: whoever stands on the way can read and change everything.',
  },
};

export const poolOptionNames = Object.keys(poolOptions) as readonly (keyof PoolSettings)[];
