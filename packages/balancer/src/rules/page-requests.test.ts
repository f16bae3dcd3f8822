import type { AffinityRequest } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { classifyRequest, isAssetMissing, isAssetRequest } from './page-requests.ts';

function request(line: string, headers: Record<string, string> = {}): AffinityRequest {
  const [method = '', target = ''] = line.split(' ');
  const lookup = { header: (name: string) => headers[name], headerNames: Object.keys(headers) };
  return { method, target, address: '192.0.2.1', isSecure: false, ...lookup };
}

const navigation = { 'sec-fetch-dest': 'document', 'sec-fetch-mode': 'navigate' };
const referer = 'http://shop.example/';

describe('a request during a deploy', () => {
  test.each([
    ['a navigation', 'page-load', request('GET /', navigation)],
    [
      'a navigation through a service worker',
      'page-load',
      request('GET /', { ...navigation, 'sec-fetch-dest': 'empty' }),
    ],
    ['a navigation over plain HTTP', 'page-load', request('GET /', { 'upgrade-insecure-requests': '1', referer })],
    ['a form', 'in-page', request('POST /', navigation)],
    ['a frame', 'in-page', request('GET /', { ...navigation, 'sec-fetch-dest': 'iframe' })],
    ['a prefetch', 'in-page', request('GET /', { ...navigation, 'sec-purpose': 'prefetch' })],
    ['a visit of Turbo over plain HTTP', 'in-page', request('GET /', { accept: 'text/html', referer })],
    ['a fetch over plain HTTP without a referrer', 'in-page', request('GET /', { 'user-agent': 'Mozilla/5.0 (X11)' })],
    ['curl', 'no-page', request('GET /', { 'user-agent': 'curl/8.5.0' })],
    ['a WebSocket', 'in-page', request('GET /', { origin: referer })],
    ["Node's fetch", 'no-page', request('GET /', { 'sec-fetch-mode': 'cors' })],
  ])('classifies %s as %s', (_, kind, given) => {
    expect(classifyRequest(given)).toBe(kind);
  });

  test('is for an asset if its destination or its path says so, and it changes nothing', () => {
    const assets = [request('GET /chunk', { 'sec-fetch-dest': 'script' }), request('HEAD /a/b.css?v=1')];
    const others = [
      request('POST /a.js'),
      request('GET /api?file=a.js'),
      request('GET /a.json'),
      request('GET /packages/chart.js', { accept: 'text/html' }),
    ];
    expect([assets.map(isAssetRequest), others.some(isAssetRequest)]).toEqual([[true, true], false]);
  });

  test('has missed its asset if it gets a 404 or a page', () => {
    expect([isAssetMissing(404, undefined), isAssetMissing(200, 'Text/HTML; charset=utf-8')]).toEqual([true, true]);
    expect([isAssetMissing(200, 'text/css'), isAssetMissing(403, 'text/html')]).toEqual([false, false]);
  });
});
