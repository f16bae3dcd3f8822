import { existsSync } from 'node:fs';
import { release } from '@limpet/core';
import { addCopy, isRunningCopy, useCopy, usesMachineLimpet } from '../copies/limpet-copy.ts';
import type { InstallContext } from './install-context.ts';

/** Copies this Limpet for an app that has none. A service that has its copy keeps it, because only `limpet upgrade` changes the version. */
export function provideLimpet({ plan, installed, changes }: InstallContext): void {
  if (!usesMachineLimpet(plan)) return;
  if (installed !== undefined && usesMachineLimpet(installed) && existsSync(plan.command)) return;
  if (!isRunningCopy(plan.name)) useCopy(plan.name, addCopy(plan.name, changes), changes);
  changes.say(
    `${plan.folder} has no Limpet of its own, so ${plan.name} runs a copy of this Limpet ${release.version}, which only limpet upgrade replaces`,
  );
}
