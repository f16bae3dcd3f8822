import { get } from 'node:http';
import type { Happening, Snapshot } from '@limpet/supervisor';

export interface LiveEvents {
  snapshot(snapshot: Snapshot): void;
  happening(happening: Happening): void;
}

/** The admin port sends snapshots twice a second, so this much silence means that it is gone. */
const silenceMs = 5_000;

/** Follows the admin port's events after the id `after`. Resolves when `signal` is aborted, and rejects if the connection is lost. */
export function followEvents(adminUrl: string, after: number, on: LiveEvents, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const fail = (error: Error): void => (signal.aborted ? resolve() : reject(error));
    const headers = { accept: 'text/event-stream', 'last-event-id': String(after) };
    const request = get(new URL('/api/events', adminUrl), { headers, signal, agent: false }, (response) => {
      if (response.statusCode !== 200) request.destroy(new Error(`the admin port answers ${response.statusCode}`));
      let text = '';
      response.setEncoding('utf8').on('data', (piece: string) => {
        const frames = (text + piece).split('\n\n');
        text = frames.pop() ?? '';
        for (const frame of frames) tell(frame, on);
      });
      response.on('error', fail);
      response.on('end', () => fail(new Error('the admin port has closed the connection')));
    });
    request.setTimeout(silenceMs, () => request.destroy(new Error('the admin port is silent')));
    request.on('error', fail);
  });
}

function tell(frame: string, on: LiveEvents): void {
  const [, kind] = /^event: (.*)$/m.exec(frame) ?? [];
  const [, data] = /^data: (.*)$/m.exec(frame) ?? [];
  if (data === undefined) return;
  if (kind === 'snapshot') on.snapshot(JSON.parse(data));
  else if (kind === 'happening') on.happening(JSON.parse(data));
}
