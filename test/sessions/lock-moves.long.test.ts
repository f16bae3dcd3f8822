import { describe } from 'vitest';
import { useRealTimes } from '../support/failure-times.ts';
import { testLockMoves } from './lock-moves.ts';

useRealTimes();

describe('a lock with the store memcached', () => testLockMoves('memcached'));
