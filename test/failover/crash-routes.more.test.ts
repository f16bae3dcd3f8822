import { test } from 'vitest';
import { expectOthersLoseNothing } from './crash-routes.ts';

test(
  'other users lose nothing when a GET route that throws asynchronously is requested 8 times',
  () => expectOthersLoseNothing('/throw-async'),
  150_000,
);
