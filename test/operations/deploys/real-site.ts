import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { type Build, firstBuild, routesOf, type SiteCommand, type Story, type StorySite } from './story.ts';

/** Writes the app of a build, and returns its file. Only its own build has the script `/<id>.js`. */
export function writeBuild(folder: string, story: Pick<Story, 'kinds'>, build: Build): string {
  const file = join(folder, `build-${build.id}.cjs`);
  const app = { id: build.id, routes: { ...routesOf(story, build), [`/${build.id}.js`]: 200 } };
  writeFileSync(file, `require(${JSON.stringify(join(import.meta.dirname, 'app.cjs'))})(${JSON.stringify(app)});\n`);
  return file;
}

export async function openRealSite(story: Story): Promise<StorySite> {
  const folder = temporaryFolder();
  const cluster = await startCluster({ app: writeBuild(folder, story, firstBuild), folder, nodes: 2 });
  function wordsOf(command: SiteCommand): readonly string[] {
    if (!('build' in command)) return command.kind === 'recall' ? ['canary', 'recall', command.version] : ['rollback'];
    const file = writeBuild(folder, story, command.build);
    return command.kind === 'deploy'
      ? ['deploy', file, '--over', `${command.overMs}ms`]
      : ['canary', 'start', file, '--share', String(command.share)];
  }
  return {
    get nowMs() {
      return performance.now();
    },
    pass: sleep,
    status: () => cluster.status(),
    async get(path, cookie) {
      const response = await fetch(new URL(path, cluster.url), { headers: cookie === '' ? {} : { cookie } });
      return {
        status: response.status,
        build: Number(await response.text()),
        setCookies: response.headers.getSetCookie(),
      };
    },
    async run(command) {
      const { code, stderr } = await runLimpet([...wordsOf(command), '--run-dir', cluster.runDir], {
        timeoutMs: 240_000,
      });
      return code === 0 ? null : stderr;
    },
  };
}
