import { type BadResponse, badResponses } from './bad-responses.ts';
import { type Course, corpus, describeVerdict } from './corpus.ts';
import { hazards } from './hazards.ts';
import { knownDiscrepancies } from './known-discrepancies.ts';

/** The 146 raw inputs that the table is made from, in their order: each is the row of this name. */
export const numbered: readonly string[] = `
  cl+te te+cl cl-dup-same cl-dup-diff cl-list-same cl-plus cl-minus cl-hex cl-float cl-leading0 cl-empty cl-comma
  cl-space-mid cl-suffix cl-2^53 cl-2^64 cl-quoted cl-space-before-colon te-space-before-colon te-tab-value te-case
  te-xchunked te-identity te-identity-alone te-chunked-identity te-identity-chunked te-gzip-chunked te-comma-chunked
  te-chunked-comma te-empty te-dup te-dup-x te-dup-identity te-quoted te-a0 te-vt te-param te-http10 te-http10-cl cl-get
  chunk-0x chunk-plus chunk-minus0 chunk-underscore chunk-leading-sp chunk-trailing-sp chunk-overflow chunk-leading0
  chunk-ext chunk-ext-quoted chunk-ext-lf chunk-ext-cr chunk-ext-20k chunk-ext-nul chunk-lf-data chunk-lf-all
  chunk-cr-all chunk-rX chunk-term-XX trailer-cookie trailer-cl trailer-te trailer-fold trailer-100k lf-only lf-in-head
  cr-header cr-bare-end nul-value ctl-value del-value obstext-value obsfold obsfold-first obsfold-te no-colon empty-name
  name-space name-utf8 name-x85 name-paren name-at name-underscore leading-crlf leading-sp-line host-missing host-dup
  host-empty host-invalid host-list abs-form abs-form-https abs-form-nohost asterisk-get options-star connect
  connect-badport path-noslash path-dots path-dslash path-space path-tab path-utf8 path-nul path-del path-fragment
  path-9k path-8k method-lower method-unknown method-long method-pri method-trace version-none version-1.2 version-0.9
  version-0.9-headers version-2.0 version-1.32 version-lower version-3digit http10-nohost http10-keepalive hdr-16k
  hdr-17k hdr-many-17k hdr-count-2100 hdr-count-then-cookie hdr-count-then-cl expect-100 expect-other expect-http10
  upgrade-bare upgrade-h2c upgrade-other conn-close-pipelined conn-keepalive-close conn-lists-cl conn-lists-cookie
  cookie-dup pipelined cl-then-second extra-crlf-after-post extra-lf-after-post tls-hello __proto__-hdr
`
  .trim()
  .split(/\s+/);

/** Bytes of an input shown, with the beginnings that most share in short. */
const shownMax = 90;

const code = (text: string): string => `\`${text.replaceAll('|', '\\|').replaceAll('`', "'")}\``;

function show(text: string): string {
  const written = JSON.stringify(text)
    .slice(1, -1)
    .replaceAll('\\"', '"')
    .replaceAll(/\\u00([0-9a-f]{2})/g, '\\x$1')
    .replaceAll(/[\x7f-\xff]/g, (character) => `\\x${character.charCodeAt(0).toString(16)}`);
  return code(written.length > shownMax ? `${written.slice(0, shownMax)}…` : written);
}

function describeCourse({ served, rest }: Course): string {
  const then = rest === 'end' ? [] : [rest === 'waits' ? 'more is waited for' : rest.join(' or ')];
  return [...(served > 0 ? [`${served} forwarded`] : []), ...then].join(', then ');
}

function describeFate({ fate }: BadResponse): string {
  if (fate === 'refused') return '502';
  return fate === 'cut' ? 'cut' : `${fate.status}, its own`;
}

function rawInputs(): string {
  const rows = new Map(corpus.map((row) => [row[0], row]));
  const line = (number: string, name: string): string => {
    const row = rows.get(name);
    if (row === undefined) throw new Error(`no input is called ${name}`);
    return `| ${number} | ${name} | ${show(row[1])} | ${describeVerdict(row[2])} |`;
  };
  const further = corpus.map(([name]) => name).filter((name) => !numbered.includes(name));
  return [...numbered.map((name, at) => line(String(at + 1), name)), ...further.map((name) => line('', name))].join(
    '\n',
  );
}

function discrepancies(): string {
  return knownDiscrepancies
    .map(([name, text, course]) => {
      const [, numbers = '', what = ''] = /^((?:[st]\d+ )*)(.*)$/.exec(name) ?? [];
      return `| ${numbers.trim()} | ${code(what).slice(1, -1)} | ${show(text)} | ${describeCourse(course)} |`;
    })
    .join('\n');
}

function responses(): string {
  const byName = new Map(badResponses.map((kind) => [kind.name, kind]));
  return hazards
    .map(([hazard, kinds], at) => {
      const fates = kinds.map((name) => {
        const kind = byName.get(name);
        if (kind === undefined) throw new Error(`no bad answer is called ${name}`);
        return `${name}: ${describeFate(kind)}`;
      });
      return `| ${at + 1} | ${hazard} | ${fates.join('; ')} |`;
    })
    .join('\n');
}

/** test/http/parsing/inputs.md, as text. */
export const inputsPage = (): string => `# Inputs

Every raw input that has a name, and what becomes of it. Written from the tables in \`test/http/\` by
\`npx vitest run test/http/parsing/inputs-page.test.ts --update\`; the test compares. That each ends as it says here, whole, byte by
byte and split before every CRLF, on a fresh connection and behind a served request, is the business of \`corpus.test.ts\`;
how, of [HTTP](../README.md#how-it-is-tested).

*forwarded*: to the worker, as the request it is, whatever is ignored behind it. *answered here*: by the balancer, and not
refused. A number: refused with this status and closed, and nothing has reached the worker but, where a body breaks in its
middle, an unfinished request on a connection that is destroyed.

## Raw inputs

| | name | bytes | outcome |
|---|---|---|---|
${rawInputs()}

## What is known to part servers

The numbers are those of http-garden's list: \`s\` of servers, \`t\` of transducers.

| | what | bytes | outcome |
|---|---|---|---|
${discrepancies()}

## Answers of workers

What the client gets: 502 of the balancer's own; *cut*: an answer that is visibly incomplete; *its own*: the answer, which can
be read in one way only. The next request on the same connection and those of others get theirs
(\`bad-responses.long.test.ts\`, where the others of the ${badResponses.length} kinds are). A worker that says nothing: 504
(\`silent-worker.long.test.ts\`).

| | hazard | kinds, and what the client gets |
|---|---|---|
${responses()}
`;
