#!/usr/bin/env node
// This file uses old syntax so that an old Node prints the version message instead of a syntax error.
if (Number.parseInt(process.versions.node, 10) < 26) {
  console.error(
    `limpet: needs Node 26 or later, and this is ${process.versions.node}. Install Node 26, and run the command again.`,
  );
  process.exit(2);
}
async function load() {
  // A service names its run directory in this variable, so the cache can cover all of its supervisor's code.
  if (process.argv[2] === 'start' && process.env.LIMPET_SERVICE_NAME)
    (await import('../bundle/compile-cache.js')).enableSupervisorCache(process.env.LIMPET_RUN_DIR);
  return await import('../bundle/cli.js');
}
const { main } = await load().catch((error) => {
  if (error.code !== 'ERR_MODULE_NOT_FOUND' || !error.message.includes('bundle')) throw error;
  console.error(
    'limpet: not built. In a clone, run `npm run build`. From a git address, npm builds it where it may run scripts: install it again with --ignore-scripts=false, or install the tarball.',
  );
  process.exit(1);
});
process.exitCode = await main(process.argv.slice(2));
// The command is done, so exit even if a socket or timer keeps the event loop alive.
setTimeout(() => process.exit(), 500).unref();
