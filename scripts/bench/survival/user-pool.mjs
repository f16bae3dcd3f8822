// Users who click at a steady rate, whatever serves them, and what they see of it.
import { setTimeout as sleep } from 'node:timers/promises';
import { CookieJar, DrillClient } from '../../../packages/drill/dist/client.js';

/** One in this many clicks is a write. */
const writeEvery = 4;

/** Users of a page with one number in its session: POST counts on, GET shows it. The result makes the client of a new user. */
export const visitPage = (url, pathOf) => () => {
  const jar = new CookieJar();
  return async (isWrite) => {
    const client = new DrillClient(url, 1);
    const reply = await client.ask({ method: isWrite ? 'POST' : 'GET', path: pathOf(isWrite), cookie: jar.header });
    client.close();
    if (reply.kind !== 'answer' || reply.status !== 200 || reply.outcome !== null) return null;
    jar.store(reply.cookies);
    return JSON.parse(reply.text).count;
  };
};

const newCount = () => ({ clicks: 0, answered: 0, failed: 0, signedOut: new Set(), lostWrites: 0, longestMs: 0 });

/** A user whose session counts the user's writes, and who signs in again when it is lost. */
class User {
  #newClient;
  #ask;
  #clicks;
  /** Acknowledged writes that the session has to hold; none before the first, which makes the session. */
  #written = 0;
  /** The time of the first unanswered click since the last response. */
  #waitsFrom = null;
  /** When the last click that got a response was sent. */
  servedAt = Number.NEGATIVE_INFINITY;

  constructor(newClient, number) {
    this.#newClient = newClient;
    this.#ask = newClient();
    this.#clicks = number;
  }

  async click(count) {
    this.#clicks += 1;
    const sentAt = performance.now();
    this.#waitsFrom ??= sentAt;
    const isWrite = this.#written === 0 || this.#clicks % writeEvery === 0;
    count.clicks += 1;
    const shown = await this.#ask(isWrite);
    count.longestMs = Math.max(count.longestMs, performance.now() - this.#waitsFrom);
    if (shown === null) {
      count.failed += 1;
      return;
    }
    this.#waitsFrom = null;
    this.servedAt = sentAt;
    count.answered += 1;
    this.#compare(shown, isWrite, count);
  }

  #compare(shown, isWrite, count) {
    const isNew = this.#written > 0 && shown === (isWrite ? 1 : 0);
    if (isNew) {
      count.signedOut.add(this);
      count.lostWrites += this.#written;
      this.#written = 0;
      this.#ask = this.#newClient();
      return;
    }
    count.lostWrites += Math.max(0, this.#written + (isWrite ? 1 : 0) - shown);
    this.#written = shown;
  }
}

/** A user does not click while waiting for a response. */
export class UserPool {
  count = newCount();
  #isOver = false;
  #users;
  /** Between two clicks of a user. */
  #everyMs;
  #uptimes;

  /** `rate`: clicks a second of all users together. */
  constructor(newClient, users, rate) {
    this.#users = Array.from({ length: users }, (_, at) => new User(newClient, at));
    this.#everyMs = (1_000 * users) / rate;
    const began = performance.now();
    this.#uptimes = this.#users.map((user, at) => this.#live(user, began + (at * this.#everyMs) / users));
  }

  async #live(user, firstAt) {
    for (let due = firstAt; !this.#isOver;) {
      await sleep(Math.max(0, due - performance.now()));
      await user.click(this.count);
      due += this.#everyMs * Math.max(1, Math.ceil((performance.now() - due) / this.#everyMs));
    }
  }

  /** Whether each user has got a response to a click since that time. */
  areAllServedSince(time) {
    return this.#users.every(({ servedAt }) => servedAt >= time);
  }

  async end() {
    this.#isOver = true;
    await Promise.all(this.#uptimes);
  }
}
