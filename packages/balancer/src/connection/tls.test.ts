import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Server } from 'node:tls';
import { expect, onTestFinished, test, vi } from 'vitest';
import { certificateCheckMs } from '../limits/limits.ts';
import { Tls } from './tls.ts';

const fixture = (name: string): Buffer =>
  fs.readFileSync(new URL(`../../../../test/fixtures/tls/${name}.pem`, import.meta.url));

test('uses a renewed key that becomes readable without a change of its size or time, and logs the refusal once', () => {
  const folder = fs.mkdtempSync(join(tmpdir(), 'limpet-tls-'));
  vi.useFakeTimers();
  onTestFinished(() => {
    vi.useRealTimers();
    fs.rmSync(folder, { recursive: true });
  });
  const files = { cert: join(folder, 'cert'), key: join(folder, 'key') };
  const install = (cert: Buffer, key: Buffer, seconds: number): void => {
    fs.writeFileSync(files.cert, cert);
    fs.writeFileSync(files.key, key);
    for (const file of Object.values(files)) fs.utimesSync(file, seconds, seconds);
  };
  install(fixture('one.cert'), fixture('one.key'), 1);
  const log = { debug: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const setSecureContext = vi.fn();
  const tls = new Tls({ tls: [files], http2: false, tlsCiphers: null, ticketKey: null }, log);
  tls.watchFiles({ setSecureContext } as unknown as Server);

  const [cert, key] = [fixture('renewed.cert'), fixture('renewed.key')];
  // Root may read every file, so zeros stand for a key that cannot be read.
  install(cert, Buffer.alloc(key.length), 2);
  vi.advanceTimersByTime(3 * certificateCheckMs);
  install(cert, key, 2);
  vi.advanceTimersByTime(3 * certificateCheckMs);
  tls.end();
  expect(setSecureContext.mock.calls).toMatchObject([[{ cert, key }]]);
  expect(log.error).toHaveBeenCalledOnce();
});
