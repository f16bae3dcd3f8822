/** All that a thread does every so often it does in its turns, this far apart, in milliseconds. */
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
      // As if it had a timer of its own: should the app live on after it, so do the others here.
      setImmediate(() => {
        throw error;
      });
    }
  }
}

/**
 * Calls `act` every `ms` milliseconds until the result is called; keeps no process alive. From 50 ms on it is rounded to turns that all
 * have in common: with timers of their own the parts of an idle process would wake it several times as often, and to wake costs more
 * than what most of them do.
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
