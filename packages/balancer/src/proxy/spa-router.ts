import type { BodyChunk } from '../connection/bytes.ts';
import type { ResponseHead } from '../http/response-head.ts';
import type { ForwardStep, Router } from './request.ts';
import type { FailedAttempt, FinalResult } from './results.ts';

/** For `--spa` beside an app or an upstream: forwards as usual, and sends the page of the single-page app in place of a 404. */
export class SpaRouter implements Router {
  readonly #router: Router;
  readonly #sendPage: () => Promise<FinalResult>;
  #isNotFound = false;

  constructor(router: Router, sendPage: () => Promise<FinalResult>) {
    this.#router = router;
    this.#sendPage = sendPage;
  }

  isMiss(head: ResponseHead): boolean {
    if (this.#router.isMiss?.(head)) return true;
    this.#isNotFound = head.status === 404;
    return this.#isNotFound;
  }

  failed(result: FailedAttempt): ForwardStep {
    if (!this.#isNotFound) return this.#router.failed(result);
    this.#router.served();
    this.#router.release();
    return this.#sendPage();
  }

  get dropsLeftReads(): boolean {
    return this.#router.dropsLeftReads;
  }

  get chosen(): string {
    return this.#router.chosen;
  }

  admit(): ForwardStep {
    return this.#router.admit();
  }

  choose(): ForwardStep {
    return this.#router.choose();
  }

  send(): void {
    this.#router.send();
  }

  readHead(head: ResponseHead): void {
    this.#router.readHead(head);
  }

  readBody(chunk: BodyChunk): void {
    this.#router.readBody(chunk);
  }

  served(): void {
    this.#router.served();
  }

  abandoned(): void {
    this.#router.abandoned?.();
  }

  release(): void {
    this.#router.release();
  }

  close(): void {
    this.#router.close();
  }
}
