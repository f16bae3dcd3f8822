import { existsSync } from 'node:fs';
import { clientCommand, findRunDir, printResult, usageError } from '@limpet/cli-base/line/command';
import { LimpetError, maintenanceLinkPath } from '@limpet/core';
import { domainsOf, readServices } from '@limpet/service';

export const maintenance = clientCommand({
  name: 'maintenance',
  usage: 'maintenance on|off [options]',
  summary: 'closes the site to visitors, or opens it again',
  about:
    'While maintenance is on, visitors get status 503 and your error page, and a secret link still lets you see the site. Jobs, deploys, certificate renewals and the health path keep working. The mode lasts through restarts and reboots, and you can also set it while the site is stopped. Running on again prints the same link. After off, the link stops working.',
  words: [1, 1],
  wordName: 'on or off',
  examples: [
    ['limpet maintenance on', 'closes the site, and prints your link'],
    ['limpet maintenance off', 'opens the site again'],
  ],
  async run(call) {
    const runDir = await findRunDir(call);
    const [mode] = call.words;
    if (mode !== 'on' && mode !== 'off') throw usageError(`limpet maintenance takes on or off, not "${mode}"`);
    const service = readServices().find((one) => one.runDir === runDir);
    // In the wrong folder, the command must not claim to have closed a site.
    if (service === undefined && !existsSync(runDir)) throw new LimpetError('LIMPET_NO_CLUSTER', { dir: runDir });
    const { switchMaintenance } = await import('@limpet/supervisor');
    const { maintenance, url } = await switchMaintenance(runDir, mode === 'on');
    const isRunning = url !== null;
    if (maintenance === null) {
      const effect = isRunning ? 'visitors see the site' : 'the site is not running, and will be open when it starts';
      return printResult(call, { maintenance: false, isRunning }, [`Maintenance is off: ${effect}.`]);
    }
    const [domain] = service === undefined ? [] : domainsOf(service);
    const origin = url ?? (domain === undefined ? '' : `https://${domain}`);
    const link = `${origin.replace(/\/$/, '')}${maintenanceLinkPath}${maintenance.secret}`;
    return printResult(call, { maintenance: true, isRunning, link }, [
      `Maintenance is on: ${isRunning ? 'visitors get 503' : 'the site is not running, and will be closed when it starts'}.`,
      `To see the site yourself, open this secret ${origin === '' ? "path at your site's address" : 'link'}:`,
      '',
      `  ${link}`,
      '',
      'To let visitors in again, run limpet maintenance off',
    ]);
  },
});
