import type { ServerSettings } from '@limpet/core';
import type { ControlClient } from './control/control-client.ts';
import { watchHopCount } from './http/proxy-trust.ts';
import { findChangedModule } from './process/app-modules.ts';
import { watchTiedChildren } from './process/tied-children.ts';

/**
 * Tells the supervisor what it has to know about the app: its settings, the children that must end with it, and whether its code has
 * changed. A new supervisor is told again. Returns the function that takes the settings of the app's server.
 */
export function startAppReports(
  control: Pick<ControlClient, 'send' | 'onWelcome' | 'onMessage'>,
): (server: ServerSettings) => void {
  let server: ServerSettings | null = null;
  let warnings: readonly string[] = [];
  let pids: readonly number[] = [];
  const sendSettings = (): void => void (server !== null && control.send({ kind: 'app-settings', server, warnings }));
  const sendChildren = (): void => void control.send({ kind: 'children', pids });
  watchHopCount((text) => {
    warnings = [...warnings, text];
    sendSettings();
  });
  watchTiedChildren((tied) => {
    pids = tied;
    sendChildren();
  });
  control.onMessage((message) => {
    if (message.kind === 'check-modules')
      control.send({ kind: 'changed-module', sequence: message.sequence, file: findChangedModule() });
  });
  control.onWelcome(() => {
    sendSettings();
    sendChildren();
  });
  return (chosen) => {
    // An app may set the same value in every request.
    if (JSON.stringify(chosen) === JSON.stringify(server)) return;
    server = { ...chosen };
    sendSettings();
  };
}
