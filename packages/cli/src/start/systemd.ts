import { execFile } from 'node:child_process';
import type { Invocation } from '@limpet/cli-base/line/command';

type Environment = Invocation['environment'];

/** How many listening sockets systemd has passed to this process, as in sd_listen_fds(3). */
export const countPassedSockets = ({ LISTEN_PID, LISTEN_FDS }: Environment): number =>
  (Number(LISTEN_PID) === process.pid && Number(LISTEN_FDS)) || 0;

/** Tells a unit of `Type=notify` that requests are served. Node has no datagram Unix sockets, so systemd's own program sends the message. */
export function notifyReady(environment: Environment, warn: (message: string) => void): void {
  if (!environment.NOTIFY_SOCKET) return;
  execFile('systemd-notify', ['--ready'], { cwd: '/', env: environment }, (error) => {
    if (error !== null) warn(`Limpet could not tell systemd that the cluster is ready: ${error.message.trim()}`);
  });
}
