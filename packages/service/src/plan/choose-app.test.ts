import { formatLine } from '@limpet/cli-base/app/as-is';
import { resolveOptions } from '@limpet/config';
import { expect, test } from 'vitest';
import { deployArguments } from '../records/installed-services.ts';
import { chooseApp } from './choose-app.ts';

test.each([
  ['names no app', undefined],
  ['names the same command', 'npm run cleanup'],
])('a service starts and deploys a command with its -- if the file that sets asIs %s', (_, app) => {
  const resolved = resolveOptions({ flags: new Map(), environment: {}, folder: '/srv/shop', file: null });
  const config = { ...resolved, settings: { ...resolved.settings, asIs: true }, file: null, app, isObeyed: true };
  const typed = { words: ['npm', 'run', 'cleanup'], rest: ['--dry-run', 'a b'] };
  const start = chooseApp(typed, { config, served: config, isAppInReleases: app !== undefined });
  const line = "npm run cleanup -- --dry-run 'a b'";
  expect([formatLine(start), deployArguments({ start: { ...start, flags: {} } })]).toEqual([line, [line]]);
});
