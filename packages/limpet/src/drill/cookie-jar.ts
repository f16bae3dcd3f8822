/** Above this number the oldest cookies are dropped. */
const cookiesMax = 20;

/** Keeps a user's cookies, so that page requests do not create a new session each time. */
export class CookieJar {
  readonly #pairs = new Map<string, string>();

  take(cookies: readonly string[]): void {
    for (const pair of cookies) {
      const [name = ''] = pair.split('=', 1);
      this.#pairs.delete(name);
      this.#pairs.set(name, pair);
      for (const oldest of this.#pairs.keys()) {
        if (this.#pairs.size <= cookiesMax) break;
        this.#pairs.delete(oldest);
      }
    }
  }

  /** The value of the `Cookie` header, null without any. */
  get header(): string | null {
    return this.#pairs.size === 0 ? null : [...this.#pairs.values()].join('; ');
  }
}
