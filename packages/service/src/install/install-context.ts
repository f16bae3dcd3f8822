import { existsSync } from 'node:fs';
import type { Changes } from '../machine/changes.ts';
import type { Account } from '../machine/machine.ts';
import type { Units } from '../machine/units.ts';
import type { InstallRequest } from '../plan/plan-service.ts';
import { type InstalledService, workingFolderOf } from '../records/installed-services.ts';
import type { ServicePlan } from '../systemd/service-files.ts';
import type { SiteCertificate } from './site-certificate.ts';

export type Say = (line: string) => void;

/** What the steps of one install have in common. */
export interface InstallContext extends InstallRequest {
  readonly installed: InstalledService | undefined;
  /** The user who has run the service so far, if the plan has another. */
  readonly formerUser: Account | null;
  /** Null for a service without a domain. */
  readonly certificate: SiteCertificate | null;
  readonly units: Units;
  /** Every change goes through this, so that a failed install can undo it. */
  readonly changes: Changes;
  readonly say: Say;
}

/** Before the first release is made, that is the app's folder. */
export const presentFolderOf = (plan: ServicePlan): string =>
  existsSync(workingFolderOf(plan)) ? workingFolderOf(plan) : plan.folder;
