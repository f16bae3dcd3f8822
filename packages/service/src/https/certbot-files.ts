import { X509Certificate } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { attempt } from '@limpet/core';
import { systemPath } from '../machine/machine.ts';
import { type Service, userOf } from '../records/installed-services.ts';
import { pairFileOf } from './domains.ts';

/* What certbot keeps on the disk, and the hook that Limpet adds there. */

const defaultFolder = '/etc/letsencrypt';

const readOrEmpty = (file: string): string => attempt(() => readFileSync(file, 'utf8'), '');

export const certbotFolder = (): string =>
  /^config-dir\s*[=: ]\s*(\/\S+)/m.exec(readOrEmpty(join(defaultFolder, 'cli.ini')))?.[1] ?? defaultFolder;

/** Not the host name: certbot would keep an existing certificate of that name as it is, with its old way to renew. */
export const certNameOf = (name: string): string => `limpet-${name}`;

export const liveFolderOf = (name: string): string => join(certbotFolder(), 'live', certNameOf(name));

export const renewalFileOf = (name: string): string => join(certbotFolder(), 'renewal', `${certNameOf(name)}.conf`);

/** In the folder of hooks, because a `deploy-hook` in cli.ini would replace one that only the certificate's own settings name. */
export const renewalHookOf = (name: string): string => join(certbotFolder(), 'renewal-hooks/deploy', certNameOf(name));

/** Root runs it after each renewal of any certificate. It gives the service's user a copy of this one alone. */
export const formatRenewalHook = (service: Pick<Service, 'name' | 'user'>): string => `#!/bin/sh
# Written by limpet service install. The balancers of ${service.name} load the file when it is replaced.
set -eu
[ "\${RENEWED_LINEAGE##*/}" = ${certNameOf(service.name)} ] || exit 0
PATH=${systemPath}
pair=${pairFileOf(service.name)}
draft=$(mktemp "$pair.XXXXXX")
trap 'rm -f "$draft"' EXIT
cat "$RENEWED_LINEAGE/fullchain.pem" "$RENEWED_LINEAGE/privkey.pem" >"$draft"
chmod 400 "$draft"
chown '${userOf(service)}' "$draft"
sync "$draft"
mv -fT "$draft" "$pair"
`;

/** The host names of the first certificate in a file. None if that is missing, damaged or expired. */
export function readValidNames(file: string): readonly string[] {
  try {
    const { subjectAltName = '', validTo } = new X509Certificate(readFileSync(file));
    return Date.parse(validTo) > Date.now() ? subjectAltName.replaceAll('DNS:', '').split(', ') : [];
  } catch {
    return [];
  }
}

/** The text of a certificate's renewal settings, with certbot's own switch for the renewal set. */
export const withAutorenew = (settings: string, isOn: boolean): string =>
  settings.replace(/^autorenew *=.*\n/gm, '').replace(/^\[renewalparams].*\n/m, isOn ? '$&' : '$&autorenew = False\n');

export interface HttpRenewal {
  readonly certName: string;
  /** Empty if certbot listens itself, or has a plugin for nginx or Apache. */
  readonly webroots: readonly string[];
  /** The command that runs before the renewal, or nothing. */
  readonly preHook: string;
}

/** Null for a certificate whose renewal is turned off, or does not need port 80. */
export function parseHttpRenewal(certName: string, settings: string): HttpRenewal | null {
  const setting = (key: string): string => new RegExp(`^${key} *= *(.*)`, 'm').exec(settings)?.[1]?.trim() ?? '';
  const way = setting('authenticator');
  const usesDns = /dns/.test(way) || (way === 'manual' && /^dns/.test(setting('pref_challs')));
  if (way === '' || usesDns || /^false$/i.test(setting('autorenew'))) return null;
  const mapped = [...(settings.split('[[webroot_map]]')[1]?.split(/^\[/m)[0] ?? '').matchAll(/= *(.+)/g)];
  const paths = mapped.length > 0 ? mapped.map(([, path = '']) => path) : setting('webroot_path').split(',');
  const webroots = way === 'webroot' ? paths.map((path) => path.trim()).filter(Boolean) : [];
  return { certName, webroots, preHook: setting('pre_hook') };
}

/** The machine's certificates that are renewed through port 80. */
export function listHttpRenewals(): readonly HttpRenewal[] {
  const folder = join(certbotFolder(), 'renewal');
  return (existsSync(folder) ? readdirSync(folder) : [])
    .filter((file) => file.endsWith('.conf'))
    .flatMap((file) => parseHttpRenewal(basename(file, '.conf'), readOrEmpty(join(folder, file))) ?? []);
}
