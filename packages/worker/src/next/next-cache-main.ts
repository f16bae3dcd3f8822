/** Loaded with `--require` into the Node programs of an `--as-is` command that has a read-only build of Next.js. */
import { redirectNextCache } from './redirect-cache.ts';

const runDir = process.env.LIMPET_NEXT_RUN_DIR;
if (runDir) redirectNextCache(runDir);
