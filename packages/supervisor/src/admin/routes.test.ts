import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { findRoute, routes } from './routes.ts';

test('routes: docs/openapi.json: has each of them with its method, and no other but the events', () => {
  const file = new URL('../../../../docs/openapi.json', import.meta.url);
  const { paths } = JSON.parse(readFileSync(file, 'utf8'));
  const described = Object.entries<object>(paths).map(([path, methods]) => `${Object.keys(methods)} ${path}`);
  const real = routes.map(({ method, path }) => `${method.toLowerCase()} ${path}`);
  expect(described.sort()).toEqual([...real, 'get /api/events'].sort());
});

test('routes: a name with its pool, encoded: one segment; encoded wrongly: as it is', () => {
  expect(findRoute('/api/nodes/shop%2Fn1/drain')?.names).toEqual({ node: 'shop/n1' });
  expect(findRoute('/api/nodes/%zz/drain')?.names).toEqual({ node: '%zz' });
  expect(findRoute('/api/nodes/shop/n1/drain')).toBeNull();
});
