/** The interval of the timer that the periodic tasks of a thread share. */
const turnMs = 50;

interface PeriodicTask {
  readonly turns: number;
  readonly act: () => void;
}

const habits = new Set<PeriodicTask>();
let turn = 0;
let isTurning = false;

function takeTurn(): void {
  turn += 1;
  for (const { turns, act } of habits) {
    if (turn % turns !== 0) continue;
    try {
      act();
    } catch (error) {
      // Rethrow later, so that the other tasks still run if the app handles uncaught errors.
      setImmediate(() => {
        throw error;
      });
    }
  }
}

/**
 * Calls `act` every `ms` until the returned function is called, without keeping the process alive. Intervals from 50 ms are rounded to a
 * shared timer: separate timers would wake an idle process far more often, and waking costs more than most tasks.
 */
export function every(ms: number, act: () => void): () => void {
  if (ms < turnMs) {
    const own = setInterval(act, ms).unref();
    return () => clearInterval(own);
  }
  if (!isTurning) setInterval(takeTurn, turnMs).unref();
  isTurning = true;
  const habit = { turns: Math.round(ms / turnMs), act };
  habits.add(habit);
  return () => void habits.delete(habit);
}
