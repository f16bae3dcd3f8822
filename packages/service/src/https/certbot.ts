import { execFile, spawnSync } from 'node:child_process';
import { serviceError, systemPath, tryProgram } from '../machine/machine.ts';
import { certNameOf } from './certbot-files.ts';
import { webrootOf } from './domains.ts';

/* Runs the machine's certbot, and asks systemd about its timer. */

/** Of the caller's variables it gets only these. npx puts the app's programs into PATH, and HOME may lead to a login's settings. */
const passedOn = /^(?:(?:https?|no)_proxy|REQUESTS_CA_BUNDLE|TERM|LANG)$/i;

const options = () => ({
  cwd: '/',
  env: {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => passedOn.test(name))),
    PATH: `${systemPath}:/snap/bin:/var/lib/snapd/snap/bin`,
  },
});

/** It does not block, because this process may have to serve the challenge meanwhile. */
const tryCertbot = (words: readonly string[]): Promise<ReturnType<typeof tryProgram>> =>
  new Promise((resolve, reject) => {
    execFile('certbot', [...words, '--non-interactive'], options(), (error, stdout, stderr) => {
      if (error?.code !== 'ENOENT') resolve({ isOk: error === null, output: (stdout + stderr).trim() });
      else reject(serviceError('--domain needs certbot: install it, for example with apt-get install certbot'));
    });
  });

/** Returns when certbot has an account at its authority. Only the owner accepts the terms: on a terminal, or in certbot's own settings. */
export async function assertAccount(): Promise<void> {
  const { isOk, output } = await tryCertbot(['register']);
  if (isOk || output.includes('existing account')) return;
  if (!output.includes('--agree-tos')) throw serviceError(`certbot register has failed:\n${output}`);
  const canAsk = process.stdin.isTTY && process.stdout.isTTY;
  if (canAsk && spawnSync('certbot', ['register'], { ...options(), stdio: 'inherit' }).status === 0) return;
  throw serviceError(
    "certbot has no account at the certificate authority. To read the authority's terms and accept them, run: certbot register",
  );
}

/** Afterwards certbot's certificate for the service has exactly these names. Port 80 must serve the service's webroot. */
export async function orderCertificate(name: string, domains: readonly string[]): Promise<void> {
  const { isOk, output } = await tryCertbot([
    ...['certonly', '--cert-name', certNameOf(name), '--authenticator', 'webroot', '--webroot-path', webrootOf(name)],
    // Without the last flag, certbot would keep an expired certificate whose renewal an uninstall has turned off.
    ...['--domains', domains.join(), '--renew-with-new-domains', '--force-renewal'],
  ]);
  if (!isOk) throw serviceError(`certbot could not get a certificate for ${domains.join(', ')}:\n${output}`);
}

/** What to do so that `certbot renew` runs regularly, or null if a timer does that. Debian, Fedora and the snap each have their own name. */
export function adviseTimer(): string | null {
  const { output } = tryProgram(['systemctl', 'list-unit-files', '--no-legend', '*certbot*.timer']);
  const timers = [...output.matchAll(/^(\S+\.timer) +(\S+)/gm)].map(([, unit = '', state]) => ({ unit, state }));
  const runs = ({ unit, state }: (typeof timers)[number]): boolean =>
    state !== 'disabled' && tryProgram(['systemctl', 'is-active', unit]).isOk;
  if (timers.some(runs)) return null;
  const timer = timers.find(({ state }) => state !== 'masked') ?? timers[0];
  if (timer === undefined) return 'add a timer that runs it twice a day';
  const unmask = timer.state === 'masked' ? `systemctl unmask ${timer.unit} && ` : '';
  return `run: ${unmask}systemctl enable --now ${timer.unit}`;
}
