import { printable } from '@limpet/core';
import { isAdopted } from '../app-sessions/memory-stores.ts';
import type { SessionFindings } from '../app-sessions/session-findings.ts';
import { packageOf } from '../process/app-modules.ts';
import { onModuleLoaded } from '../process/loaded-modules.ts';
import { OverwrittenFiles, watchFileWrites } from '../process/overwritten-files.ts';
import { AccountGuard } from './account-guard.ts';
import { LoadedPackages, observeCalls } from './loaded-packages.ts';
import type { MemoryFindings } from './memory-findings.ts';
import { checkOwnStore } from './own-store-check.ts';
import { dataFileRemedy } from './package-table.ts';
import { type StorageScope, StorageSigns } from './storage-signs.ts';

/** Call before the app runs, and the returned function when it listens. */
export function watchAppMemory(findings: MemoryFindings, sessions: SessionFindings, scope: StorageScope): () => void {
  const isKept = (store: object): boolean => isAdopted(store) || sessions.isImported;
  const files = new OverwrittenFiles((file) => {
    const text = `${printable(file)} is written by several processes, which overwrite each other's changes. If it holds records, some are lost (docs/compatibility.md). ${dataFileRemedy}, and deploy without --over and --keep-old`;
    findings.add('data file', { text, withOneNode: true });
  });
  const signs = new StorageSigns(files, scope);
  const guard = new AccountGuard(findings, signs, isKept);
  const packages = new LoadedPackages(findings, process.argv[1] ?? 'app');
  watchFileWrites(files, [...scope.ownFolders, '/proc', '/sys']);
  signs.watch();
  sessions.onOwnStore((store, found) => checkOwnStore(store, signs, found));
  packages.onEntry();
  onModuleLoaded((module, file) => {
    const name = packageOf(file);
    signs.onPackage(name);
    packages.onCommonJs(module, file, name);
    guardSignIns(guard, isKept, name, file, Object(module.exports));
  });
  return () => void packages.findEsModules().catch(() => {});
}

/** What the modules that `guardSignIns` looks for may export. */
interface SignInExports {
  readonly Authenticator?: SignInExports;
  readonly SecureSessionManager?: { readonly prototype: Parameters<AccountGuard['guardFastifySignIn']>[0] };
  readonly prototype?: Parameters<AccountGuard['guardPassport']>[0];
}

/**
 * Lets the guard see who signs in, if this module has the class of a library that does it. Each class is in an inner file of its package,
 * so the package's name and the file's name identify it.
 */
function guardSignIns(
  guard: AccountGuard,
  isKept: (store: object) => boolean,
  name: string,
  file: string,
  exports: SignInExports,
): void {
  // Also for @fastify/passport and other packages that are named after passport.
  const isPassportAuthenticator = name.endsWith('passport') && /\/authenticator\.js$/i.test(file);
  const isFastifySessionManager = name === '@fastify/passport' && /session-?manager\.js$/i.test(file);
  const isSessionClass = (name === 'express-session' || name === '@fastify/session') && file.endsWith('/session.js');
  if (isPassportAuthenticator) {
    const { prototype } = exports.Authenticator ?? exports;
    if (prototype?.deserializeUser) guard.guardPassport(prototype);
  } else if (isFastifySessionManager) {
    if (exports.SecureSessionManager) guard.guardFastifySignIn(exports.SecureSessionManager.prototype);
  } else if (isSessionClass) {
    const storeOf = name === 'express-session' ? expressStoreOf : fastifyStoreOf;
    observeCalls(exports, 'prototype.save', (session) => isKept(storeOf(session)) && guard.onSave(session));
  }
}

const expressStoreOf = ({ req }: { readonly req?: { readonly sessionStore?: object } }): object =>
  Object(req?.sessionStore);

function fastifyStoreOf(session: object): object {
  const key = Object.getOwnPropertySymbols(session).find(({ description }) => description === 'sessionStore');
  return Object(key && Reflect.get(session, key));
}
