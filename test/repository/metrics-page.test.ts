import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { metrics } from '../../packages/supervisor/src/cluster/admin/prometheus.ts';
import { findMetricsPage, formatMetricsTable, metricsTablePattern } from '../support/metrics-table.ts';

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');
const page = readFileSync(findMetricsPage(), 'utf8');

describe('the manual', () => {
  test('has the table of metrics that `npm run docs` writes', () => {
    expect(metricsTablePattern.exec(page)?.[0]).toBe(formatMetricsTable());
  });

  test('lists exactly the alerts of the rules', () => {
    const rules = read('docs/alerts/limpet.yml');
    const alerts = [...rules.matchAll(/^ +- alert: (\w+)$/gm)].map(([, name]) => name);
    expect(alerts.length).toBeGreaterThan(5);
    expect([...read('docs/monitoring.md').matchAll(/^\| `(Limpet\w+)` \|/gm)].map(([, name]) => name)).toEqual(alerts);
  });
});

describe('the alert rules', () => {
  test('use only metrics that exist', () => {
    const asked = new Set(read('docs/alerts/limpet.yml').match(/\blimpet_\w+/g));
    const bare = [...asked].map((name) => name.replace(/_bucket$/, ''));
    expect(bare.filter((name) => !(name in metrics))).toEqual([]);
  });
});
