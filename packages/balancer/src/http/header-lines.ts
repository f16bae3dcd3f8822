import { assert } from '@limpet/core';
import { withoutSpace } from './fields.ts';

const oddInName = /[^!#$%&'*+.^_`|~0-9A-Za-z-]/;
const oddInValue = /[^\t -~\x80-\xff]/;
const noValues: readonly string[] = [];

export const notWritableError = (): Error =>
  Object.assign(new Error('the head cannot be written'), { code: 'LIMPET_NOT_WRITABLE' });

/**
 * Header lines that are to be forwarded. The fast lane has them as text and writes them as text; Node's server and undici work with lists. Each
 * form is made from the other only on demand.
 */
export class HeaderLines {
  /** In lower case, one for each line. */
  readonly #names: readonly string[];
  #text: string | null;
  #list: readonly string[] | null;

  private constructor(names: readonly string[], text: string | null, list: readonly string[] | null) {
    this.#names = names;
    this.#text = text;
    this.#list = list;
  }

  /** `text`: checked lines, each exactly `name: value` and CRLF. `names`: theirs, in lower case. */
  static ofText(text: string, names: readonly string[]): HeaderLines {
    return new HeaderLines(names, text, null);
  }

  /** `list`: alternating name and value. */
  static ofList(list: readonly string[]): HeaderLines {
    const names: string[] = [];
    for (let at = 0; at < list.length; at += 2) names.push((list[at] ?? '').toLowerCase());
    return new HeaderLines(names, null, list);
  }

  /** Throws like `formatLines`. */
  get text(): string {
    this.#text ??= formatLines(this.list);
    return this.#text;
  }

  /** Alternating name and value. */
  get list(): readonly string[] {
    this.#list ??= splitLines(this.text);
    return this.#list;
  }

  /** `name`: in lower case, here and below. */
  has(name: string): boolean {
    return this.#names.includes(name);
  }

  first(name: string): string | undefined {
    const line = this.#names.indexOf(name);
    return line === -1 ? undefined : this.list[2 * line + 1];
  }

  all(name: string): readonly string[] {
    return this.has(name) ? this.list.filter((_, at) => at % 2 === 1 && this.#names[at >> 1] === name) : noValues;
  }
}

/**
 * Throws LIMPET_NOT_WRITABLE for a character that could end a line early (header injection). One above 0xff is written as its lower byte, which
 * may be a line end.
 */
export function formatLines(list: readonly string[]): string {
  let text = '';
  for (let at = 0; at + 1 < list.length; at += 2) {
    if (oddInName.test(list[at] ?? '') || oddInValue.test(list[at + 1] ?? '')) throw notWritableError();
    text += `${list[at]}: ${list[at + 1]}\r\n`;
  }
  return text;
}

/** Names and values of checked lines, each of which ends with CRLF. */
export function splitLines(text: string): string[] {
  const list: string[] = [];
  for (let at = 0; at < text.length; ) {
    const colon = text.indexOf(':', at);
    const end = text.indexOf('\r', colon);
    assert(colon !== -1 && end !== -1, 'header lines are checked before they are split');
    list.push(text.slice(at, colon), withoutSpace(text.slice(colon + 1, end)));
    at = end + 2;
  }
  return list;
}
