// A broken version of app.mjs, which throws at its start.
process.env.BROKEN = 'start';
await import('./app.mjs');
