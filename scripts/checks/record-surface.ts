// `npm run surface`: adds what is new in the public surface to test/repository/surface/recorded, and lists what is missing from it.
import { writeFileSync } from 'node:fs';
import { describeSurface, linesNotIn, readRecord, recordOf } from '../../test/repository/surface/surface.ts';

for (const [name, present] of describeSurface()) {
  const recorded = readRecord(name);
  const added = linesNotIn(present, recorded);
  writeFileSync(recordOf(name), `${[...new Set([...recorded, ...added])].sort().join('\n')}\n`);
  if (added.length > 0) console.log(`${name}: ${added.length} lines added`);
  for (const line of linesNotIn(recorded, present)) {
    console.error(`${name}: removed or changed: ${line}`);
    process.exitCode = 1;
  }
}
