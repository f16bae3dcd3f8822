// A preload as tracing agents have it: it ends its process on SIGTERM.
globalThis.agent = 'loaded';
process.on('SIGTERM', () => process.exit(0));
