import type { BodyChunk } from '../connection/bytes.ts';
import type { ResponseHead } from '../http/response-head.ts';
import type { FileRoute } from './file-route.ts';
import type { ForwardStep, Router } from './request.ts';
import type { FailedAttempt, FinalResult } from './results.ts';

const noPage: FinalResult = { kind: 'page', code: 'LIMPET_NO_POOL', outcome: 'not-executed' };

/**
 * Forwards a request that has found no file of `--static`. Sandboxes the response if it may be an upload, and with `--spa` sends the page
 * of the single-page app in place of a 404.
 */
export class FileRouter implements Router {
  readonly #router: Router;
  readonly #files: FileRoute;
  #isNotFound = false;

  constructor(router: Router, files: FileRoute) {
    this.#router = router;
    this.#files = files;
  }

  isMiss(head: ResponseHead): boolean {
    if (this.#router.isMiss?.(head)) return true;
    this.#isNotFound = head.status === 404 && this.#files.isSpaRoute;
    return this.#isNotFound;
  }

  failed(result: FailedAttempt): ForwardStep {
    if (!this.#isNotFound) return this.#router.failed(result);
    this.#router.served();
    this.#router.release();
    return this.#files.serveSpa().then((result) => result ?? noPage);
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
    this.#files.sandboxUpload(head);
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
