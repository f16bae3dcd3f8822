import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { loadSettings } from '@limpet/config';
import { afterAll, describe, expect, test } from 'vitest';
import { choosePorts } from './choose-ports.ts';
import type { ServiceConfig } from './read-config.ts';

const root = mkdtempSync(join(tmpdir(), 'limpet-ports-'));
afterAll(() => rmSync(root, { recursive: true }));

async function readConfig(port: number, isObeyed: boolean): Promise<ServiceConfig> {
  const folder = mkdtempSync(join(root, 'app-'));
  writeFileSync(join(folder, 'limpet.config.yaml'), `port: ${port}\nadminPort: 0\n`);
  const resolved = await loadSettings({ flags: new Map(), environment: {}, folder, problems: [] });
  return { ...resolved, app: undefined, isObeyed };
}

/** The port of an install that finds a release, but no service. */
async function reinstall(inFolder: number, inRelease: number): Promise<number> {
  const configs = { config: await readConfig(inFolder, true), served: await readConfig(inRelease, false) };
  return (await choosePorts(configs, 'limpet-ports-test', undefined)).settings.port;
}

describe("a release's configuration file after an uninstall", () => {
  test('cannot choose a port that only root may open', async () => {
    await expect(reinstall(8080, 443)).rejects.toThrow('confirm it with --port 443');
  });

  test("can choose a higher port, or the one that the app's folder names", async () => {
    expect([await reinstall(8080, 3000), await reinstall(80, 80)]).toEqual([3000, 80]);
  });
});
