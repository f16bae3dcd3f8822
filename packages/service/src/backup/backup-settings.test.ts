import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { readBackupSettings, takeAccess } from './backup-settings.ts';
import { Restic } from './restic.ts';
import { findUnread } from './store-site.ts';

function writeFile(text: string): string {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, 'file'), text);
  return join(folder, 'file');
}

test("takes restic's variables out of the environment, and reads a password's file as restic does", () => {
  const RESTIC_PASSWORD_FILE = writeFile('\uFEFFtwo words\r\n');
  const environment = {
    RESTIC_PASSWORD_FILE,
    RESTIC_REPOSITORY: 's3:host/bucket',
    AWS_SECRET_ACCESS_KEY: 'key',
    EDITOR: 'vi',
  };
  expect(takeAccess(environment, undefined)).toEqual({
    repository: 's3:host/bucket',
    variables: { RESTIC_PASSWORD: 'two words', AWS_SECRET_ACCESS_KEY: 'key' },
  });
  expect(environment).toEqual({ EDITOR: 'vi' });
});

test("runs a password's command once, and refuses one that fails or prints nothing", () => {
  const take = (RESTIC_PASSWORD_COMMAND: string) => takeAccess({ RESTIC_PASSWORD_COMMAND }, 'local:backups');
  expect(take('echo secret')).toEqual({ repository: resolve('backups'), variables: { RESTIC_PASSWORD: 'secret' } });
  expect(() => take('exit 3')).toThrow('has exited with 3');
  expect(() => take('true')).toThrow('gives an empty value');
});

test.each(['backup@vault.example:limpet', 'https://s3.example/bucket', ''])(
  'does not take "%s" for a folder',
  (text) => {
    expect(() => takeAccess({}, text)).toThrow(/repository/);
  },
);

test('quotes no secret in an error', () => {
  expect(() => readBackupSettings(writeFile('{"variables": {"RESTIC_PASSWORD": secret'))).toThrow(
    /^(?!.*secret).*is damaged/,
  );
  const restic = new Restic(
    {
      repository: 'rest:https://ann:in-url@vault.example/',
      variables: { B2_ACCOUNT_KEY: 'b2-key' },
    },
    () => {},
  );
  const { message } = restic.errorOf({
    code: 1,
    stdout: '',
    stderr: 'Fatal: https://ann:in-url@vault.example/ refuses b2-key',
  });
  expect(message).toContain('https://ann:***@vault.example/ refuses ***');
  expect(message).not.toContain('in-url');
});

test('shows the text of an error that restic has wrapped in JSON', () => {
  const restic = new Restic({ repository: '/nowhere', variables: { RESTIC_PASSWORD: 'x' } }, () => {});
  const stderr = JSON.stringify({
    message_type: 'exit_error',
    code: 10,
    message: 'Fatal: it does not exist\n/nowhere',
  });
  expect(restic.errorOf({ code: 10, stdout: '', stderr }).message).toMatch(
    /says:\nFatal: it does not exist\n\/nowhere$/,
  );
});

test('counts a file that restic could not read as missing, unless the app has deleted it', () => {
  const deleted =
    'error: lstat files/srv/shop/a.tmp: no such file or directory\nWarning: at least one source file could not be read\n';
  expect(findUnread(deleted)).toEqual([]);
  expect(findUnread(`error: read files/srv/shop/b: input/output error\n${deleted}`)).toEqual([
    'restic could not read a file: read files/srv/shop/b: input/output error',
  ]);
  expect(findUnread('words of a later restic')).toHaveLength(1);
});
