/** Cookies kept by one user of the app; of more, the first set go. */
const cookiesMax = 20;

/** What a user of the app has been given, so that every page is asked for by someone known and makes no further session. */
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
