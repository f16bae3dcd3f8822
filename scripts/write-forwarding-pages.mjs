// Earlier releases name these pages, in their messages and in files that users have copied. So the package has each as a link to today's page.
import { writeFileSync } from 'node:fs';

const targets = {
  'admin-api.md': 'monitoring.md#the-admin-api',
  'metrics.md': 'monitoring.md#metrics',
  'operations.md': 'production.md',
  'scaling.md': 'stores.md#several-machines',
  'several-processes.md': 'compatibility.md#several-processes',
};

for (const [page, target] of Object.entries(targets))
  writeFileSync(new URL(`../docs/${page}`, import.meta.url), `This page has moved to [${target}](${target}).\n`);
