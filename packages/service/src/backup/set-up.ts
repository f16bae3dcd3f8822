import { randomBytes } from 'node:crypto';
import { copyFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describeUntrusted, findUntrusted } from '@limpet/config';
import { launchedVariable } from '../copies/launcher.ts';
import { addCopy, copiedCommandOf, copyNode, isRunningCopy, useCopy } from '../copies/limpet-copy.ts';
import { Changes } from '../machine/changes.ts';
import { findNode, runProgram, serviceError } from '../machine/machine.ts';
import { lockBackups } from '../machine/services-lock.ts';
import { afterKillFlag, backupName, lastBackupsFolder } from '../records/last-backup.ts';
import { commandLine, unitsFolder } from '../systemd/service-files.ts';
import {
  type BackupSettings,
  type GivenAccess,
  readBackupSettings,
  settingsFile,
  writeBackupSettings,
} from './backup-settings.ts';
import { assertRestic, hasWrongPassword, nameOfRepository, Restic } from './restic.ts';

/* `limpet backup setup`: opens or creates the repository, and writes the timer. */

type Say = (line: string) => void;

const timerUnit = `${backupName}.timer`;

/** What `given` lacks stays as it was set up before. Throws LIMPET_SERVICE, and then leaves earlier settings as they were. */
export async function setUpBackups(given: GivenAccess, say: Say): Promise<void> {
  assertRestic();
  using open = new DisposableStack();
  open.defer(lockBackups(say));
  const former = readBackupSettings();
  const settings = chooseSettings(given, former);
  await openRepository(settings, former, say);
  const password = settings.variables.RESTIC_PASSWORD;
  if (former !== null && former.variables.RESTIC_PASSWORD !== password) {
    const kept = `${settingsFile}.before-${Date.now()}`;
    copyFileSync(settingsFile, kept);
    say(`the former password, for ${nameOfRepository(former.repository)}, is now in ${kept}`);
  }
  writeBackupSettings(settings);
  writeTimer();

  const others = Object.keys(settings.variables).filter((name) => name !== 'RESTIC_PASSWORD');
  say(`${timerUnit} backs up every service of this server each night`);
  say('A restore needs the following. Store it outside this server, because nobody can open the backups without it:');
  say(`  repository  ${nameOfRepository(settings.repository)}`);
  say(`  password    ${given.variables.RESTIC_PASSWORD === undefined ? password : 'the one that you have set'}`);
  if (others.length > 0) say(`  variables   your values of ${others.join(', ')}`);
  if (settings.repository.startsWith('sftp:')) say('  login       a way to log in there without this server');
  if (settings.repository.startsWith('/'))
    say(
      'warning: the repository is a folder of this server. Unless it is on other storage, it is lost with the server',
    );
}

function chooseSettings(given: GivenAccess, former: BackupSettings | null): BackupSettings {
  const repository = given.repository ?? former?.repository;
  if (repository === undefined) throw serviceError('name the repository: limpet backup setup <repository>');
  const untrusted = repository.startsWith('/') ? findUntrusted(repository) : null;
  if (untrusted !== null)
    throw serviceError(`root cannot keep backups in ${repository}, because ${describeUntrusted(untrusted)}`);
  // The credentials of one storage must not go to another.
  const kept = former?.repository === repository ? former.variables : {};
  const RESTIC_PASSWORD = former?.variables.RESTIC_PASSWORD ?? randomBytes(20).toString('hex');
  const serverId = former?.serverId ?? randomBytes(6).toString('hex');
  return { serverId, repository, variables: { ...kept, RESTIC_PASSWORD, ...given.variables } };
}

async function openRepository(settings: BackupSettings, former: BackupSettings | null, say: Say): Promise<void> {
  const restic = new Restic(settings, say, settings);
  const opened = await restic.attempt(['cat', 'config', '--no-lock']);
  if (opened.code === 0) return;
  if (hasWrongPassword(opened)) throw restic.errorOf(opened);
  // restic 0.14 does not tell a missing repository from one that it cannot reach. It never replaces an existing one, though.
  // If this process is killed after the repository was made, the next setup needs the same password.
  if (former === null) writeBackupSettings(settings);
  const made = await restic.attempt(['init']);
  if (made.code === 0) return say(`made the repository ${restic.name}`);
  if (former === null) rmSync(settingsFile);
  throw restic.errorOf(/already (?:exists|initialized)/.test(made.stderr) ? opened : made);
}

/** The timer runs root's own copies, because an app's Limpet or a login's Node would let that user act as root. */
function writeTimer(): void {
  const changes = new Changes();
  if (!isRunningCopy(backupName)) useCopy(backupName, addCopy(backupName, changes), changes);
  const node = findUntrusted(findNode()) === null ? findNode() : copyNode(backupName, changes);
  const untrusted = findUntrusted(node) ?? findUntrusted(copiedCommandOf(backupName));
  if (untrusted !== null) {
    changes.undo();
    throw serviceError(`root cannot run a nightly backup, because ${describeUntrusted(untrusted)}`);
  }
  changes.write(join(unitsFolder, `${backupName}.service`), formatService([node, '--', copiedCommandOf(backupName)]));
  changes.write(join(unitsFolder, timerUnit), timerText);
  changes.makeFolder(lastBackupsFolder);
  changes.commit();
  runProgram(['systemctl', 'daemon-reload']);
  runProgram(['systemctl', 'enable', '--now', timerUnit]);
}

const header = (unit: string): string =>
  `# Written by limpet backup setup, which replaces this file. Add your own settings with: systemctl edit ${unit}`;

const formatService = (limpet: readonly string[]): string => `${header(backupName)}
[Unit]
Description=The backup of Limpet's services
Wants=network-online.target
After=network-online.target

[Service]
Type=oneshot
# With this, a global install of Limpet takes the copy's place, if it is not older and only root can change it.
Environment=${launchedVariable}=1
SyslogIdentifier=${backupName}
ExecStart=${commandLine([...limpet, 'backup'])}
ExecStopPost=/bin/sh -c '[ "$$EXIT_CODE" = exited ] || exec "$$@"' - ${commandLine([...limpet, 'backup', afterKillFlag])}
# Limpet passes a stop on to restic, which then removes its lock.
KillMode=mixed
TimeoutStopSec=5min
OOMPolicy=continue
Nice=10
`;

const timerText = `${header(timerUnit)}
[Unit]
Description=The nightly backup of Limpet's services

[Timer]
OnCalendar=03:00
# Several servers may share a repository.
RandomizedDelaySec=1h
# Makes up for a night in which the server was off.
Persistent=yes

[Install]
WantedBy=timers.target
`;
