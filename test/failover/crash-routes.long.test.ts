import { test } from 'vitest';
import { expectOthersLoseNothing } from './crash-routes.ts';

test(
  'other users lose nothing when a GET route that calls process.exit(1) is requested 8 times',
  () => expectOthersLoseNothing('/exit'),
  150_000,
);
