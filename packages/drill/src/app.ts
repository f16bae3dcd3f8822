import { createServer } from 'node:http';

/** The minimal app that a drill runs by default. */
createServer((_, res) => res.end('limpet drill\n')).listen(Number(process.env.PORT ?? 3000));
