import type { TestHost } from './host.ts';

/* Pebble, the test authority of Let's Encrypt, on a host's loopback. It checks port 80 as the real one does. */

/** An address of the host that counts as that of a visitor from outside. */
export const outside = '192.0.2.1';

const settings = {
  listenAddress: '127.0.0.1:14000',
  managementListenAddress: '127.0.0.1:15000',
  certificate: '/etc/pebble/api.pem',
  privateKey: '/etc/pebble/api.key',
  httpPort: 80,
  tlsPort: 443,
};

/** Starts Pebble, points the installed certbot to it, and lets the host trust its certificates. Pebble forgets all at a reboot. */
export async function startAuthority(host: TestHost): Promise<void> {
  host.write('/etc/pebble/pebble.json', JSON.stringify({ pebble: settings }));
  const variables = '-E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 -E PEBBLE_AUTHZREUSE=0';
  await host.run(
    [
      'apt-get install -y pebble',
      `openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=pebble -addext subjectAltName=IP:127.0.0.1 -keyout ${settings.privateKey} -out ${settings.certificate}`,
      `cp ${settings.certificate} /usr/local/share/ca-certificates/pebble-api.crt`,
      `systemd-run --unit pebble ${variables} pebble -config /etc/pebble/pebble.json`,
      `printf '\\nserver = https://${settings.listenAddress}/dir\\nno-random-sleep-on-renew = true\\n' >>/etc/letsencrypt/cli.ini`,
    ].join('\n'),
  );
  await host.until(
    `curl -fsS --cacert ${settings.certificate} -o /usr/local/share/ca-certificates/pebble.crt https://${settings.managementListenAddress}/roots/0`,
  );
  await host.run('update-ca-certificates');
}

export const acceptTerms = 'certbot register -n --agree-tos --register-unsafely-without-email';

export async function countOrders(host: TestHost): Promise<number> {
  const log = await host.run('journalctl --sync\njournalctl -u pebble -o cat');
  return log.match(/Added order/g)?.length ?? 0;
}

/** Prints the serial number of the certificate that a new connection gets. */
export const servedSerial =
  'openssl s_client -connect 127.0.0.1:443 </dev/null 2>/dev/null | openssl x509 -noout -serial';

/** Makes the certificate due, runs what certbot's timer runs, and waits until 30 connections in a row get the new certificate. */
export async function renew(host: TestHost, name: string): Promise<void> {
  const [file, before] = [`/etc/letsencrypt/renewal/limpet-${name}.conf`, await host.run(servedSerial)];
  await host.run(`sed -i '1i renew_before_expiry = 100 years' ${file}\nsystemctl start certbot.service`);
  await host.run(`sed -i '/^renew_before_expiry/d' ${file}`);
  const wanted = await host.run(`openssl x509 -noout -serial -in /etc/letsencrypt/live/limpet-${name}/cert.pem`);
  if (wanted === before) throw new Error(`certbot has not renewed limpet-${name}`);
  await host.until(`for count in {1..30}; do [ "$(${servedSerial})" = ${wanted} ] || exit; done`);
}
