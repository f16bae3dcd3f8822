// A broken version of app.mjs, which starts, and answers every page with 500.
process.env.BROKEN = 'pages';
await import('./app.mjs');
