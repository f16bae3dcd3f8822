// Cleans up as apps do: its arguments name the signals that it listens for, and how it ends.
import { createServer } from 'node:http';

const [signals, way] = process.argv.slice(2);
const print = (what) => process.stdout.write(`app: ${what}\n`);
const server = createServer((req, res) => {
  if (req.url === '/exit') res.end(() => process.exit(3));
  else res.end(String(import.meta.main));
}).listen(process.env.PORT);

const ways = {
  close: () => server.close(),
  raise: (signal) => process.kill(process.pid, signal),
  code: () => process.exit(143),
};
for (const signal of signals.split(','))
  process.once(signal, () => {
    print(signal);
    ways[way](signal);
  });
process.on('beforeExit', () => print('beforeExit'));
process.on('exit', () => print('exit'));
