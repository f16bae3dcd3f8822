import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { Client } from '../../support/client.ts';
import { startCluster } from '../../support/cluster.ts';
import { runCommand } from '../../support/command.ts';
import { readersFolder } from '../../support/docs/example-folder.ts';
import { commandBlocks, splitCommands } from '../../support/docs/page-commands.ts';
import { pagesRanElsewhere, ranElsewhere, ranNowhere } from '../../support/docs/page-commands-elsewhere.ts';

/** The commands of README and docs, run as they stand there, but for addresses, cookies and hashes. */

const isStart = (command: string): boolean => /^(?:npx )?limpet start /.test(command);
const isInRepository = (command: string): boolean => /^(?:npm run|npx vitest) /.test(command);

const ours = commandBlocks
  .filter(({ page }) => !(page in pagesRanElsewhere))
  .map(({ page, heading, commands }) => ({
    place: `${page}, ${heading}`,
    commands: commands.filter((command) => !(command in ranElsewhere || command in ranNowhere)),
  }));
const all = ours.flatMap(({ commands }) => commands);
const toCluster = ours
  .map(({ place, commands }) => ({ place, commands: commands.filter((one) => !isStart(one) && !isInRepository(one)) }))
  .filter(({ commands }) => commands.length > 0);
/** Versions come and go there. */
const isOfVersions = (commands: readonly string[]): boolean => /canary start|deploy|--to v2/.test(commands.join());

/** What never ends by itself has to run until it is ended; what changes the cluster is waited for. */
function asRun(command: string): string {
  if (/^limpet logs .*-f$|^curl -N /.test(command)) return `! timeout 3 ${command} || exit 1`;
  // Half a minute is for users.
  if (/ (?:deploy|promote) (?!.*--over)/.test(command)) return `${command} --over 3s\nsettled`;
  return /kill|drain|scale|restart|reload|canary|deploy|weight|move/.test(command) ? `${command}\nsettled` : command;
}

/** A cluster in the folder of somebody who reads the pages, with a user. Gives what runs commands there, in one shell. */
async function startReader(nodes: number): Promise<(place: string, commands: readonly string[]) => Promise<void>> {
  const { folder, path } = readersFolder();
  const cluster = await startCluster({ folder, app: 'app.js', nodes });
  const user = new Client(cluster.url);
  await user.post('/api/counter');
  user.close();
  const options = { folder, env: { PATH: path }, timeoutMs: 280_000 };
  const { stdout } = await runCommand('limpet', ['sessions', '--top', '--json'], options);
  const [{ hash }] = JSON.parse(stdout).sessions;
  return async (place, commands) => {
    const script = commands
      .map(asRun)
      .join('\n')
      .replaceAll(/\b[0-9a-f]{8}\b/g, hash)
      .replaceAll(/\bcurl /g, 'curl -sSf ')
      .replaceAll('localhost:9090', new URL(cluster.adminUrl).host)
      .replaceAll('$BASE_URL/', '$BASE_URL/api/me')
      .replaceAll('JSESSIONID=…', user.cookieHeader);

    const { code, stdout, stderr } = await runCommand('bash', ['-euxc', script], options);
    expect(code, `${place}: ${stdout}\n${stderr}`).toBe(0);
  };
}

test("the manual's commands for a running cluster, block by block", async () => {
  const run = await startReader(4);
  for (const { place, commands } of toCluster) if (!isOfVersions(commands)) await run(place, commands);
});

const ofVersions = toCluster.filter(({ commands }) => isOfVersions(commands));
test.each(ofVersions)('succeed at $place', async ({ place, commands }) => {
  const run = await startReader(2);
  // Where a page goes on from the block before, there is a second version already.
  const isGoingOn = !/canary start|deploy/.test(commands.join());
  await run(place, isGoingOn ? ['limpet canary start new.js', ...commands] : commands);
});

test("the README's deploy works twice, and leaves the file of the running version alone", async () => {
  const run = await startReader(2);
  const { place = '', commands = [] } = ofVersions.find((one) => one.place.startsWith('README.md')) ?? {};
  const copies = 'test $(ls app-*.mjs | wc -l) = 2';
  await run(place, [...commands, ...commands, copies]);
});

/** Stands in for the pages' example upstreams, whose addresses may be real machines in the tester's network. */
async function startUpstream(): Promise<string> {
  const server = createServer((_request, response) => response.end('ok')).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test.each([...new Set(all.filter(isStart))])('%s starts a cluster', async (command) => {
  const { folder } = readersFolder();
  const words = splitCommands(command.replaceAll(/http:\/\/[\d.:]+/g, await startUpstream()))[0] ?? [];
  const [file = '', ...flags] = words.slice(words.indexOf('start') + 1);
  // Ports that are free, and that anybody may open.
  const given = (file.startsWith('-') ? [file, ...flags] : flags).map((word, at, line) =>
    /^--(?:port|admin-port|redirect-port)$/.test(line[at - 1] ?? '') ? '0' : word,
  );
  const app = file.startsWith('-') ? null : file;
  const count = given.includes('--nodes') ? { nodes: Number(given[given.indexOf('--nodes') + 1]) } : {};
  const cluster = await startCluster({ folder, app, flags: given, ...count });
  expect(await cluster.stop()).toBe(0);
});

test.each([...new Set(all.filter(isInRepository))])('%s succeeds', async (command) => {
  const { code, stdout, stderr } = await runCommand('bash', ['-c', command], {
    folder: repositoryRoot,
    timeoutMs: 200_000,
  });
  expect(code, `${stdout.slice(-2_000)}\n${stderr}`).toBe(0);
});
