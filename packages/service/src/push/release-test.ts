import { startRunner, type TestCommand } from '@limpet/cli-base/deploy-test/test-runner';
import type { Invocation } from '@limpet/cli-base/line/command';
import { readConfiguredApp, readVersion } from '@limpet/cli-base/line/flag-values';
import type { ReleaseLink } from '@limpet/config';
import { LimpetError } from '@limpet/core';
import type { QueryBody } from '@limpet/supervisor';
import { endSignals } from '../machine/push-lock.ts';
import type { PushSite } from './site.ts';

/** Tests a built release as `limpet deploy --test` would, and returns whether it may be deployed. */
export async function testRelease(
  site: PushSite,
  release: string,
  { command, timeoutMs }: TestCommand,
): Promise<boolean> {
  const { say } = site;
  // This push may be the repair of a service that does not start.
  if ((await site.askStatus(release)) === null) {
    say('warning: this release is not tested, because no cluster can run it now.');
    return true;
  }
  const call = site.callIn(release);
  const runner = startRunner(command, false, { cwd: call.folder, env: call.environment }).on('error', () => {});
  for (const signal of endSignals) process.once(signal, () => runner.destroy());
  try {
    // It is imported late, because only a test needs http-proxy.
    const { testFiles, testVersion } = await import('@limpet/cli-base/deploy-test/test-version');
    const tested = site.hasOnlyFiles
      ? await testFiles(call, release, { runner, timeoutMs })
      : await testVersion(call, await readDeploy(call, { link: site.current, folder: release }), { runner, timeoutMs });
    if (tested !== null) return true;
    say('Nothing was deployed: the test has failed.');
  } catch (error) {
    if (!(error instanceof LimpetError)) throw error;
    say(`Nothing was deployed, because the release could not be tested: ${error.message}`);
    if (site.service !== undefined)
      say(
        `To push without a test, run on the server, as root: limpet service install --name ${site.service.name} --no-test`,
      );
  } finally {
    runner.destroy();
  }
  return false;
}

async function readDeploy(call: Invocation, release: ReleaseLink): Promise<QueryBody<'deploy'>> {
  const fresh = await readVersion(call, call.words[0] ?? (await readConfiguredApp(call)), null);
  const program = { ...fresh.program, release };
  return { ...fresh, program, nodes: null, overMs: 0, isOverDefault: !call.environment.OVER, keepMs: null };
}
