import { randomUUID } from 'node:crypto';
import type { KillReport } from '../limpet-command.ts';
import { isIntact, type LoadResult } from '../load/report.ts';
import { runLoad } from '../load/run.ts';
import type { TourCluster } from './cluster.ts';
import type { BankResponse, Customer, PollResults } from './customer.ts';
import { type TourOutput, time } from './output.ts';

export interface Tour {
  readonly output: TourOutput;
  readonly bank: TourCluster;
  readonly customer: Customer;
}

const crowd = { sessions: 100, connections: 5 };
/** The load runs this long before the action starts. */
const warmUpMs = 1_000;
const loadSecondsMax = 60;
const transfers = 20;

const whole = (value: number): string => value.toLocaleString('en');
const money = (cents: number): string => (cents / 100).toLocaleString('en', { minimumFractionDigits: 2 });

/** Reads the balance twice to show the cost of a cold cache. Returns the balance that later chapters compare with. */
export async function meet({ output, customer }: Tour): Promise<BankResponse> {
  await output.chapter('A customer signs in');
  await customer.signIn();
  const cold = await customer.balance();
  const warm = await customer.balance();
  output.say(
    `${warm.node} answers, and writes the session to the session log, which its buddy ${warm.buddy} can read.`,
  );
  output.figure('first look at the balance', time(cold.ms), 'cold: a slow ledger is added up');
  output.figure('second look', time(warm.ms), 'warm: from the session');
  output.claim(warm.warm && warm.node === cold.node, 'The same node answers, and it is warm.');
  return warm;
}

/** Runs `action` while the customer and a hundred other users use the bank. */
async function underLoad<T>({ bank, customer }: Tour, action: () => Promise<T>) {
  let stop = (): void => {};
  const options = { ...crowd, duration: loadSecondsMax, requests: 5_000_000, url: null, runDir: '', json: false };
  const load = runLoad(options, bank.url, {
    onStop(end) {
      stop = end;
    },
  });
  const work = new Promise((resolve) => setTimeout(resolve, warmUpMs)).then(action);
  try {
    const polls = await customer.pollWhile(work);
    stop();
    return { polls, done: await work, others: await load };
  } finally {
    stop();
  }
}

function reportCustomer(
  { output }: Tour,
  { answers, failures, slowestMs, last, way }: PollResults,
  before: BankResponse,
): void {
  const clicks = `The customer clicked ${whole(answers + failures.length)} times meanwhile`;
  output.claim(
    failures.length === 0,
    `${clicks}: every click was answered, the slowest after ${time(slowestMs)}.`,
    failures[0],
  );
  const isSame = last?.warm === true && last.balanceCents === before.balanceCents;
  const where = way.length > 1 ? `Answered by ${way.join(', then ')}` : `Answered by ${way[0]} all the time`;
  output.claim(
    isSame,
    `${where}: still signed in, still warm, the balance is ${money(before.balanceCents)} as before.`,
  );
}

function reportOthers({ output }: Tour, { tally }: LoadResult, mayBeUncertain: boolean): void {
  const { requests, uncertain, lost, doubled, errors, non2xx } = tally;
  const made = `${whole(crowd.sessions)} others made ${whole(requests)} requests`;
  output.claim(
    isIntact(tally),
    `${made}: no change was lost, none was made twice.`,
    `lost ${lost}, doubled ${doubled}`,
  );
  if (mayBeUncertain) {
    if (uncertain > 0) output.say(`  ${uncertain} of them have an unknown outcome: they are not run again.`);
  } else
    output.claim(errors + non2xx === 0, 'Not one of them failed.', `${errors} without an answer, ${non2xx} refused`);
}

export async function killUnderLoad(tour: Tour): Promise<void> {
  const { output, bank, customer } = tour;
  await output.chapter('kill -9');
  const before = await customer.balance();
  const { node } = before;
  output.say(`${crowd.sessions} others use the bank, too. ${node}, which has the customer's session, gets SIGKILL.`);
  const { done, polls, others } = await underLoad(tour, () => bank.command<KillReport>('kill', node));
  const took = Object.entries(done.took).map(([survivor, sessions]) => `${survivor} (${sessions})`);
  output.figure('the death is noticed', time(done.detectedMs));
  const promotedMs = done.detectedMs === null ? null : done.detectedMs + done.publishedMs;
  output.figure('the buddies take over', time(promotedMs), `${done.sessions} sessions moved to ${took.join(', ')}`);
  output.figure('takeover complete', time(done.copiesAfterMs));
  output.figure(`${node} is back`, time(done.backAfterMs));
  reportCustomer(tour, polls, before);
  reportOthers(tour, others, true);
}

export async function transferWhileDying({ output, bank, customer }: Tour): Promise<void> {
  await output.chapter('Money, at the wrong moment');
  const before = await customer.balance();
  const pid = await bank.pidOf(before.node);
  output.say(`${transfers} transfers of 1.00, one after the other. In the middle ${before.node} gets SIGKILL.`);
  let sent = 0;
  for (let made = 0; made < transfers; made += 1) {
    const transfer = customer.transfer(100, randomUUID());
    if (made === transfers / 2) process.kill(pid, 'SIGKILL');
    sent += await transfer;
  }
  const after = await customer.balance();
  const again = sent - transfers;
  output.say(
    again === 0
      ? 'All were answered at the first try.'
      : `${again} had to be sent again, under the same Idempotency-Key.`,
  );
  const paid = before.balanceCents - after.balanceCents;
  output.claim(
    paid === 100 * transfers,
    `The balance fell by ${money(100 * transfers)}: each was made once.`,
    `it fell by ${money(paid)}`,
  );
}

export async function drainUnderLoad(tour: Tour): Promise<void> {
  const { output, bank, customer } = tour;
  await output.chapter('A node is taken out');
  const before = await customer.balance();
  const { node } = before;
  output.say(`${node} hands its sessions over, finishes what it runs, and ends: limpet drain ${node}`);
  const { done, polls, others } = await underLoad(tour, () => bank.command<{ readonly ms: number }>('drain', node));
  output.figure(`${node} is down`, time(done.ms));
  reportCustomer(tour, polls, before);
  reportOthers(tour, others, false);
  await bank.command('undrain', node);
}

export async function restartAll(tour: Tour): Promise<void> {
  const { output, bank, customer } = tour;
  await output.chapter('A new version of everything');
  const before = await customer.balance();
  output.say('All four processes are replaced, one after the other: limpet restart');
  const { done, polls, others } = await underLoad(tour, () => bank.command<{ readonly ms: number }>('restart'));
  output.figure('four new processes', time(done.ms));
  reportCustomer(tour, polls, before);
  reportOthers(tour, others, false);
}
