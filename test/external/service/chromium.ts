import { createHash, X509Certificate } from 'node:crypto';
import { chmodSync, readFileSync } from 'node:fs';
import { type Browser, chromium } from 'playwright-core';
import { findChromium } from '../../support/browser.ts';
import { outside } from './authority.ts';
import type { TestHost } from './host.ts';

/** Chromium in the host's network, as a visitor from outside of `<name>.test`, the site of the service with this name. */
export function launchChromium(host: TestHost, name: string): Promise<Browser> {
  // It then trusts what this intermediate certificate has signed, and nothing else of Pebble's.
  const { publicKey } = new X509Certificate(
    readFileSync(host.pathOf(`/etc/letsencrypt/live/limpet-${name}/chain.pem`)),
  );
  const digest = createHash('sha256')
    .update(publicKey.export({ type: 'spki', format: 'der' }))
    .digest('base64');
  host.write('/chromium', `#!/bin/sh\nexec nsenter --net=${host.networkNamespace} ${findChromium()} "$@"\n`);
  chmodSync(host.pathOf('/chromium'), 0o755);
  const args = [
    '--no-sandbox',
    '--no-proxy-server',
    `--host-resolver-rules=MAP ${name}.test ${outside}`,
    `--ignore-certificate-errors-spki-list=${digest}`,
  ];
  return chromium.launch({ executablePath: host.pathOf('/chromium'), args });
}
