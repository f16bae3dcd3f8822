import { once } from 'node:events';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { commands } from '../../../packages/cli/src/cli.ts';
import { Client } from '../../support/client.ts';
import { counterApp, type SpawnedCluster, startCluster } from '../../support/cluster.ts';
import { runCommand, runLimpet } from '../../support/command.ts';
import { readersFolder } from '../../support/docs/example-folder.ts';

/* The examples of every help, as they stand there, but for addresses, paths of other machines, cookies and waits. */

/** Examples that no cluster of this file can run, with the tests that run their kind. */
const elsewhere: readonly (readonly [RegExp, string])[] = [
  [
    /^limpet (?:service|upgrade|receive|backup|restore)\b|--service |--previous|^limpet releases|^limpet rollback --to /,
    'test/external/service/',
  ],
  [/^limpet (?:drill|compare)\b/, 'test/demo/'],
  [/limpet completion/, 'the tests of the completion'],
  [/gunicorn/, 'test/external/backends/'],
];

/** What the cluster needs before an example, or after it for the next one. */
const around: Readonly<Record<string, string>> = {
  'limpet undrain n2': 'limpet drain n2; %',
  'limpet drain n2': '%; limpet undrain n2',
  'limpet drain n2 --json': '%; limpet undrain n2',
  'limpet drain worker': '%; limpet undrain worker',
  'limpet pause n2': '%; limpet resume n2',
  'limpet resume n2': 'limpet pause n2; %',
  'limpet kill report': 'limpet restart report; %',
  'limpet canary recall v2': 'limpet canary start new.js; %',
  'limpet rollback': 'limpet deploy new.js --keep-old 1m --over 1s; %',
};

const lines = commands
  .flatMap(({ examples }) => examples.map(([line]) => line))
  .filter((line) => !elsewhere.some(([pattern]) => pattern.test(line)));
const isStart = (line: string): boolean => line.startsWith('limpet start ');
/** These change the names of the nodes or the versions, or end the cluster. */
const needsOwnCluster = (line: string): boolean => /^limpet (?:canary recall|rollback|stop)\b/.test(line);
const inTurn = (command: string): readonly string[] =>
  lines.filter((line) => line.startsWith(`limpet ${command}`) && !needsOwnCluster(line));

async function startUpstream(): Promise<string> {
  const server = createServer((_request, response) => response.end('ok')).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** A folder with all files that the examples name. */
function exampleFolder(): ReturnType<typeof readersFolder> {
  const made = readersFolder();
  const write = (name: string, text: string): void => writeFileSync(join(made.folder, name), text);
  mkdirSync(join(made.folder, 'release'));
  write('dist/index.html', 'page');
  for (const name of ['app.ts', 'release/app.js']) write(name, `import ${JSON.stringify(counterApp)};\n`);
  symlinkSync('release', join(made.folder, 'current'));
  write('worker.js', 'setInterval(() => {}, 1e6);\n');
  write('package.json', JSON.stringify({ type: 'module', scripts: { start: 'node app.js' } }));
  return made;
}

/** Starts a cluster, and gives what runs an example there. */
async function startExamples(nodes: number, flags: readonly string[] = []): Promise<(line: string) => Promise<void>> {
  const { folder, path } = exampleFolder();
  const cluster = await startCluster({ folder, app: 'app.js', nodes, flags });
  const user = new Client(cluster.url);
  await user.post('/api/counter');
  user.close();
  writeFileSync(join(folder, 'cookie.txt'), user.cookieHeader);
  const options = { folder, env: { PATH: path }, timeoutMs: 200_000 };
  const [{ hash }] = JSON.parse((await runLimpet(['sessions', '--top', '--json'], options)).stdout).sessions;
  return async (line) => {
    const own = line
      .replace(/--run-dir \S+/, `--run-dir ${cluster.runDir}`)
      .replace(/JSESSIONID=\w*…/, user.cookieHeader)
      .replace(/\b[0-9a-f]{8}\b/, hash)
      .replace('$BASE_URL/', '$BASE_URL/api/me')
      .replace(/^(limpet curl \w+) \/\w+( -X DELETE)?/, '$1 /api/me')
      .replace('http://127.0.0.1:8080', cluster.url)
      .replace(/(--for|--within) \w+/, '$1 1s')
      .replace(/^limpet (?:deploy|canary promote)\b.*/, '$& --over 1s')
      .replace(/^limpet logs .*-f$/, 'timeout 2 $& || test $? = 124')
      .replace('npx knex migrate:latest', 'node --version')
      .replace(/^limpet run sh$/, 'echo true | $&')
      .replace('xdg-open', 'curl -fsS')
      .replace(/^limpet top.*/, '(sleep 2; printf q) | script -eqc "$&" /dev/null');
    const script = `${(around[line] ?? '%').replace('%', () => own)}\n${line.startsWith('limpet stop') ? '' : 'settled'}`;
    const { code, stdout, stderr } = await runCommand('bash', ['-eo', 'pipefail', '-c', script], options);
    expect.soft(code, `${line}: ${stdout.slice(-500)}\n${stderr}`).toBe(0);
  };
}

test('the examples for a running cluster succeed, one after the other', async () => {
  const upstreams = { n1: await startUpstream(), n2: await startUpstream() };
  const pools = JSON.stringify({ shop: { paths: ['/shop'], upstream: upstreams } });
  const jobs = ['worker: node worker.js', 'report: 0 0 29 2 * node worker.js', 'node worker.js --other'];
  const run = await startExamples(4, [
    '--pools',
    pools,
    '--access-log',
    'combined',
    '--notify',
    'cat',
    ...jobs.flatMap((job) => ['--job', job]),
  ]);
  const apart = [
    ...lines.filter((line) => isStart(line) || needsOwnCluster(line)),
    ...inTurn('canary'),
    ...inTurn('deploy'),
  ];
  for (const line of lines.filter((one) => !apart.includes(one))) await run(line);
});

test.each(['canary', 'deploy'])('the examples of limpet %s succeed, one after the other', async (command) => {
  const run = await startExamples(2);
  for (const line of inTurn(command)) await run(line);
});

test.each(lines.filter(needsOwnCluster))('%s succeeds', async (line) => (await startExamples(2))(line));

/** Runs a line that starts a cluster, at free ports. */
function startAs(line: string, { folder, path }: ReturnType<typeof readersFolder>): Promise<SpawnedCluster> {
  const env = { PATH: path, LIMPET_PORT: '0', LIMPET_ADMIN_PORT: '0', LIMPET_LOG: 'json' };
  const through = () => ['bash', '-c', `exec ${line.replace(/--port \d+/, '--port 0')}`];
  const nodes = /^limpet start --(?:upstream|static) /.test(line) ? 0 : Number(/--nodes (\d+)/.exec(line)?.[1] ?? 1);
  return startCluster({ folder, nodes: nodes === 1 ? 'default' : nodes, env, through });
}

test.each(lines.filter(isStart))('%s serves', async (line) => {
  const cluster = await startAs(line.replaceAll(/http:\/\/[\d.:]+/g, await startUpstream()), exampleFolder());
  expect((await fetch(`${cluster.url}/api/me`, { headers: { accept: 'text/html' } })).status).toBe(200);
  expect(await cluster.stop()).toBe(0);
});

test('the first steps that limpet --help advises succeed', async () => {
  const advice = (await runLimpet(['--help'])).stdout.split('Begin with')[1]?.replaceAll('\n', ' ') ?? '';
  const [start = '', ...steps] = advice.match(/limpet .*?(?=,|\.\s*$)/g) ?? [];
  expect(steps).toHaveLength(3);
  const made = exampleFolder();
  await startAs(start, made);
  const { code, stderr } = await runCommand('bash', ['-ec', steps.join('\n')], {
    folder: made.folder,
    env: { PATH: made.path },
  });
  expect(code, stderr).toBe(0);
});
