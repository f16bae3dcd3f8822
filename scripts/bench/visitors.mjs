// What visitors without a cookie leave behind in a worker: nothing may grow with them. Its session layer and engine in this
// process, without sockets: node --expose-gc scripts/bench/visitors.mjs <requests>
import { IncomingMessage, ServerResponse } from 'node:http';
import { Socket } from 'node:net';

import { contract, loadedFrom, runtimeSymbol, session, version } from '../../packages/session/dist/index.js';
import { startEngine } from './engine.mjs';

const requests = Number(process.argv[2] ?? 200_000);
const { engine } = startEngine();
const contexts = new WeakMap();
globalThis[runtimeSymbol] = {
  ...{ contract, version, path: loadedFrom, node: 'n1', engine, cookieName: 'JSESSIONID', headerName: null },
  ...{ contextOf: (req) => contexts.get(req) ?? null, placement: () => null, diedAgoMs: () => null },
};
const withSession = session();

/** One page that looks at the session and at its id, for somebody who has none, as a crawler or a load test asks for it. */
function visit(number) {
  const req = new IncomingMessage(new Socket());
  Object.assign(req, { method: 'GET', url: '/' });
  const res = new ServerResponse(req);
  const request = number.toString(16).padStart(32, '0');
  const context = { request, session: null, keyed: null, waitLeftMs: 10_000, participant: null, isOver: false };
  contexts.set(req, context);
  withSession(req, res, () => {
    const name = req.session.user?.name ?? 'stranger';
    res.end(`hello ${name} ${req.sessionID.length}`);
  });
  const verdict = context.participant.reach(null);
  if (verdict.kind !== 'safe') throw new Error(`answered ${verdict.kind}`);
  context.participant.delivered();
  context.participant.end(() => {});
}

const weigh = async () => {
  for (let round = 0; round < 4; round += 1) {
    await new Promise(setImmediate);
    globalThis.gc();
  }
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
};

let count = 0;
async function visits(number) {
  for (const end = count + number; count < end; ) {
    count += 1;
    visit(count);
    if (count % 1_000 === 0) await new Promise(setImmediate);
  }
}
await visits(20_000);
const before = await weigh();
await visits(requests);
const bytes = (await weigh()) - before;
engine.stop();
console.log(JSON.stringify({ requests, sessions: engine.count().primary, grownBytes: bytes }));
// A byte per visitor would be a leak.
if (bytes > requests || engine.count().primary > 0) process.exitCode = 1;
