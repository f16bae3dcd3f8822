import type { IncomingMessage } from 'node:http';
import { count } from '../terminal/units.ts';

const redirectStatuses: readonly number[] = [301, 302, 303, 307, 308];

/** Counts the requests that a test sends to BASE_URL, by how they end. */
export class TestTraffic {
  #requests = 0;
  readonly #statuses = new Map<number, number>();
  /** A WebSocket may still break after its response. */
  readonly #unanswered = new WeakSet<object>();
  /** Why the first request has failed that has got no response. */
  #firstError: string | null = null;

  countRequest(request: object): void {
    this.#requests += 1;
    this.#unanswered.add(request);
  }

  countResponse(request: object, { statusCode = 0 }: Pick<IncomingMessage, 'statusCode'>): void {
    this.#unanswered.delete(request);
    this.#statuses.set(statusCode, (this.#statuses.get(statusCode) ?? 0) + 1);
  }

  countError(request: object, error: Error): void {
    if (this.#unanswered.has(request)) this.#firstError ??= error.message;
  }

  /** Such as `BASE_URL got 3 requests: 2 with status 200, 1 with status 302`. */
  describe(): string {
    if (this.#requests === 0) return 'BASE_URL got no request';
    const statuses = [...this.#statuses].sort(([a], [b]) => a - b);
    const parts = statuses.map(([status, requests]) => `${requests} with status ${status}`);
    const unanswered = statuses.reduce((left, [, requests]) => left - requests, this.#requests);
    const reason = this.#firstError === null ? '' : ` (${this.#firstError})`;
    if (unanswered > 0) parts.push(`${unanswered} without a response${reason}`);
    return `BASE_URL got ${count(this.#requests, 'request')}: ${parts.join(', ')}`;
  }

  /** Advice for a command that has sent no request and does not name BASE_URL, as after the owner's shell has replaced it. */
  adviseQuotes(command: string): readonly string[] {
    if (this.#requests > 0 || command.includes('BASE_URL')) return [];
    return [
      'If you have written $BASE_URL in double quotes, your shell has expanded it too early: put the command in single quotes',
    ];
  }

  /** Why a command that has passed says little about the version, or null. */
  findDoubt(name: string): string | null {
    if (this.#requests === 0)
      return `the test has sent no request to ${name}, so it has tried none of its pages. The command must read the address from BASE_URL`;
    const statuses = [...this.#statuses.keys()];
    if (statuses.length === 0 || statuses.some((status) => !redirectStatuses.includes(status))) return null;
    return `${name} has responded to the test only with redirects, so the test has seen none of its pages. Follow them, as curl -L does, or request another path`;
  }
}
