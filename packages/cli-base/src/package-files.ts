import { fileURLToPath } from 'node:url';

const own = (path: string): string => fileURLToPath(new URL(`../../limpet/${path}`, import.meta.url));

/** These paths start at `packages/limpet`, and hold both in a clone and in an installed package. */
export const packageFiles = {
  manifest: own('../../package.json'),
  dashboard: own('../dashboard/dist/'),
  command: own('bin/limpet.js'),
  hook: own('../../docs/deploy/pre-receive'),
  /** Only a clone has it. */
  demo: own('../demo/dist/app.js'),
  drillApp: own('bundle/drill-app.js'),
  testRunner: own('bundle/test-runner.js'),
  backupStage: own('bundle/backup-stage.js'),
  baselineNode: own('bundle/baseline-node.js'),
} as const;
