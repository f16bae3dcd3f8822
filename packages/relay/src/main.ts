/**
 * The worker of a node with `--as-is`. To the rest of Limpet it is an ordinary app. It runs the command with a port of its own, listens once
 * the command does, passes requests and WebSockets on, and ends when the command ends. Its one argument is the command.
 */

import { createServer } from 'node:http';
import type { Socket } from 'node:net';
import { exceptions } from '@limpet/balancer/client';
import { LimpetError } from '@limpet/core';
import { findFreePort } from '@limpet/system';
import { startRelayWorker } from '@limpet/worker/relay-worker';
import { RunningCommand } from './command.ts';
import { CommandPort } from './command-port.ts';
import { Relay } from './relay.ts';

exceptions.subscribe((error) => console.error('limpet: an exception in the relay has ended a request:', error));
// First, because the worker takes over every `listen` of its process.
const freePort = await findFreePort();
const worker = await startRelayWorker();
const port = new CommandPort(worker.settings.appPort ?? freePort, worker);
if (await port.isTaken()) worker.fail(new LimpetError('LIMPET_COMMAND_PORT', { port: port.number }));
else await serve(process.argv[2] ?? '');

async function serve(line: string): Promise<void> {
  const relay = new Relay(port, worker, () => server.close());
  const server = createServer((req, res) => relay.request(req, res));
  server.on('upgrade', (req, socket, head) => relay.upgrade(req, socket as Socket, head));
  const command = new RunningCommand(line, port.number, worker, () => relay.close());
  worker.onPlannedEnd((signal, limitMs) => {
    relay.close();
    // A request that has outlasted the drain would keep a server from ending, and from saving afterwards.
    server.closeAllConnections();
    return command.end(signal, limitMs);
  });
  await port.untilServed();
  command.markReady();
  server.listen(Number(process.env.PORT));
}
