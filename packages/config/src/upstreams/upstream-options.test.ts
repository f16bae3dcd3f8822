import { expect, test } from 'vitest';
import { resolveOptions } from '../options/resolve-options.ts';
import { planPools } from './plan-pools.ts';

const resolve = (upstream: string[], values: Record<string, unknown> | null = null) =>
  resolveOptions({
    flags: new Map(upstream.length > 0 ? [['--upstream', upstream]] : []),
    environment: {},
    file: values === null ? null : { path: '/a/limpet.config.json', folder: '/a', values },
    folder: '/srv',
  });

test('makes one pool for all hosts and paths from upstream flags, with weights and ports', () => {
  const { settings, problems } = resolve(['n1=http://127.0.0.1:8081', 'n2=https://shop.internal;weight=2;requests=50']);
  expect(problems).toEqual([]);
  expect(planPools(settings)).toMatchObject([
    {
      name: 'default',
      hosts: [],
      paths: [],
      upstreams: [
        { name: 'n1', url: 'http://127.0.0.1:8081', weight: 1, requestsMax: null },
        { name: 'n2', url: 'https://shop.internal:443', weight: 2, requestsMax: 50 },
      ],
    },
  ]);
  expect(planPools(resolve([]).settings)).toEqual([]);
});

test('reads upstreams from a file by name, as lines or as objects', () => {
  const upstream = { n1: 'http://[::1]:8081/', n2: { url: 'http://b', weight: 0 } };
  const { settings, problems } = resolve([], { upstream });
  expect(problems).toEqual([]);
  expect(settings.upstream).toEqual([
    { name: 'n1', url: 'http://[::1]:8081', weight: 1, requestsMax: null },
    { name: 'n2', url: 'http://b:80', weight: 0, requestsMax: null },
  ]);
  expect(resolve([], { upstream: ['n1=http://[::1]:8081', 'n2=http://b;weight=0'] }).settings).toEqual(settings);
});

test('reports every mistake with the upstream and the key', () => {
  const { problems } = resolve([
    'n1=http://a/shop',
    'n2=ftp://a',
    'n3=http://a;wieght=2',
    'n4=http://a;weight=300',
    'n5=http://b',
    'n5=http://c',
    'http://d',
    'n6=http://joe:secret@a',
    'n7=http://a:0',
  ]);
  const url =
    'http:// or https:// with a host, a port if it is not the usual one, and no path (see upstreamPath); or unix:/run/app.sock';
  expect(problems).toEqual([
    `--upstream n1 url is http://a/shop: expected ${url}`,
    `--upstream n2 url is ftp://a: expected ${url}`,
    '--upstream n3 wieght is not a known key: did you mean weight?',
    '--upstream n4 weight is 300: expected a whole number from 0 to 256',
    '--upstream n5 appears twice: each upstream needs its own name',
    '--upstream: http://d is not an upstream such as n1=http://127.0.0.1:8081 or "n1=https://10.0.0.5;weight=2"',
    '--upstream n6 url: it has a user name or password, which is not used here',
    `--upstream n7 url is http://a:0: expected ${url}`,
  ]);
  const file = resolve([], { upstream: { n1: { weight: 2 }, n2: { url: 7 } } }).problems;
  expect(file).toEqual([
    `"upstream.n1.url" in /a/limpet.config.json is missing: expected ${url}`,
    `"upstream.n2.url" in /a/limpet.config.json is 7: expected ${url}`,
  ]);
});
