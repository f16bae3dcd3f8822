import { expect, test } from 'vitest';
import { parseTcpTable } from './tcp-table.ts';

const table = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:240D 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 57341 1 0000000000000000 100
   1: 0100007F:240D 0100007F:A3F0 01 00001388:00000000 01:00000134 0000000A  1000        0 57342 1 0000000000000000 20
   2: 0100007F:1F90 0100007F:A3F1 06 00000000:00000000 03:00000AB0 00000000     0        0 0 3 0000000000000000
`;

test('reads all sockets of a table, those that listen, or those with a queue', () => {
  expect(parseTcpTable(table).map(({ state }) => state)).toEqual(['listening', 'established', 'other']);
  expect(parseTcpTable(table, 'listening')).toMatchObject([{ port: 9_229, inode: '57341' }]);
  expect(parseTcpTable(table, 'queued')).toMatchObject([{ peerPort: 41_968, queuedBytes: 5_000, unanswered: 10 }]);
});
