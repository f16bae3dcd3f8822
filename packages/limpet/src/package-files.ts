import { fileURLToPath } from 'node:url';

const own = (path: string): string => fileURLToPath(new URL(`../${path}`, import.meta.url));

/** Where the files of this package are: in a clone and as users have it installed. */
export const packageFiles = {
  manifest: own('../../package.json'),
  dashboard: own('../dashboard/dist/'),
  command: own('bin/limpet.js'),
  drillApp: own('bundle/drill-app.js'),
  baselineNode: own('bundle/baseline-node.js'),
} as const;
