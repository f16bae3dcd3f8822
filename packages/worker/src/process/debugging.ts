import { rmSync } from 'node:fs';
import { close, url } from 'node:inspector';
import { syncBuiltinESMExports } from 'node:module';
import v8 from 'node:v8';
import { attempt } from '@limpet/core';
import { openDescriptor } from '@limpet/system';

/** An exiting process would wait until its debugger disconnects, and meanwhile look hung and hold up its successor. */
export function closeDebuggerAtExit(): void {
  process.on('exit', () => url() !== undefined && close());
}

/**
 * The supervisor knows a heap snapshot by its open `.heapsnapshot` file. These two functions may write to another name or to a stream, so
 * they keep `marker` open while they block.
 */
export function markHeapSnapshots(marker: string): void {
  for (const name of ['writeHeapSnapshot', 'getHeapSnapshot'] as const) {
    const marked = new Proxy(v8[name], {
      apply(target, self, args) {
        // If the marker fails, the snapshot is taken all the same.
        using file = attempt(() => openDescriptor(marker, 'w', 0o600), null);
        if (file !== null) attempt(() => rmSync(marker), undefined);
        return Reflect.apply(target, self, args);
      },
    });
    Reflect.set(v8, name, marked);
  }
  syncBuiltinESMExports();
}
