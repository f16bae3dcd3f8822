// Serves the prom-client metrics of all nodes on one port. Copy this file, and import it in the app. See docs/monitoring.md in Limpet's package.
import { createServer } from 'node:http';
import { publish, subscribe } from 'limpet/broadcast';
import { AggregatorRegistry, register } from 'prom-client';

const node = process.env.LIMPET_NODE ?? 'n1';
const reports = new Map();
register.setDefaultLabels({ node });
subscribe('metrics', (report) => reports.set(report.node, { ...report, at: Date.now() }));
setInterval(async () => publish('metrics', { node, metrics: await register.getMetricsAsJSON() }), 2000).unref();

createServer(async (_req, res) => {
  const fresh = [...reports.values()].filter(({ at }) => Date.now() - at < 10_000);
  const all = AggregatorRegistry.aggregate(fresh.map(({ metrics }) => metrics));
  res.setHeader('Content-Type', all.contentType);
  res.end(await all.metrics());
}).listen(9464, '127.0.0.1');
