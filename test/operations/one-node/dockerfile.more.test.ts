import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { Client } from '../../support/client.ts';
import { type SpawnedCluster, temporaryFolder } from '../../support/cluster.ts';
import { readmeApp } from '../../support/docs/readme-app.ts';
import { killEveryProcess, movedTo } from '../../support/full-stop.ts';
import { logsInSharedMemory } from '../../support/shared-memory.ts';
import { folderWith, startByDefault } from './app-folder.ts';

const dockerfile = readFileSync(join(repositoryRoot, 'docs/deploy/Dockerfile'), 'utf8').replaceAll('\\\n', '');
const instruction = (name: string): string => new RegExp(`^${name} (.+)$`, 'm').exec(dockerfile)?.[1] ?? '';

/** Runs the Dockerfile's command with its variables, without Docker. Only the addresses and the path of the volume differ. */
function startContainer(image: string, volume: string, env: NodeJS.ProcessEnv = {}): Promise<SpawnedCluster> {
  const variables = instruction('ENV')
    .split(/ +/)
    .map((pair) => pair.replace('/run/limpet', volume).split('='));
  const [, ...args]: string[] = JSON.parse(instruction('CMD'));
  return startByDefault(image, {
    through: () => [process.execPath, ...args],
    env: {
      ...Object.fromEntries(variables),
      ...env,
      LIMPET_HOST: '127.0.0.1',
      LIMPET_PORT: '0',
      LIMPET_ADMIN_PORT: '0',
    },
  });
}

const adoption = { LIMPET_ADOPT_SESSIONS: 'on' };

test("the Dockerfile as it is lets no session outlive the app's memory, where the accounts may be", async () => {
  const [image, volume] = [folderWith(''), temporaryFolder()];
  writeFileSync(join(image, 'app.mjs'), readmeApp);
  const first = await startContainer(image, volume);
  const ann = new Client(first.url);
  expect([(await ann.get('/')).body, (await ann.get('/')).body]).toEqual(['visit 1\n', 'visit 2\n']);
  await first.stop();
  expect((await movedTo(await startContainer(image, volume), ann).get('/')).body).toBe('visit 1\n');
});

test("with adoption, the Dockerfile keeps an unchanged app's sessions on its volume, through a kill and a stop of the container", async () => {
  const [image, volume] = [folderWith(''), temporaryFolder()];
  writeFileSync(join(image, 'app.mjs'), readmeApp);
  const files = readdirSync(image);

  const first = await startContainer(image, volume, adoption);
  let ann = new Client(first.url);
  expect((await ann.get('/')).body).toBe('visit 1\n');
  await killEveryProcess(first);
  // Neither of these places outlives a container.
  expect([readdirSync(image), logsInSharedMemory(volume)]).toEqual([files, []]);

  const second = await startContainer(image, volume, adoption);
  ann = movedTo(second, ann);
  expect((await ann.get('/')).body).toBe('visit 2\n');
  expect(await second.stop()).toBe(0);

  const third = await startContainer(image, volume, adoption);
  expect((await movedTo(third, ann).get('/')).body).toBe('visit 3\n');
});
