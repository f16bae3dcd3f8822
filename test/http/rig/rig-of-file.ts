import { afterAll, beforeEach, expect } from 'vitest';
import { admitUpload, respondWithTarget } from './recording-upstream.ts';
import { Rig } from './rig.ts';

/** One rig for all tests of the file that calls this: its upstream answers with the target until a test says otherwise. */
export async function rigOfFile(): Promise<Rig> {
  const rig = await Rig.start();
  beforeEach(() => {
    rig.upstream.script = respondWithTarget;
    rig.upstream.onBytes = admitUpload;
  });
  afterAll(async () => {
    expect(rig.failures).toEqual([]);
    await rig.close();
  });
  return rig;
}
