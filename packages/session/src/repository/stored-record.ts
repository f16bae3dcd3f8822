import {
  idleTimeoutAttribute,
  noMark,
  parseKeyName,
  parseRequestId,
  type RequestLogEntry,
  type SessionId,
  type StoredResponse,
  type VersionStamp,
  type WorkingRecord,
  workingRecord,
} from '@limpet/core';
import type { RecordedUse, StoredFields, StoredVersion } from './contract.ts';

/*
 * The fields of a stored session are `head`; each attribute's name as a JSON string, which has one spelling and starts with a quote; `r`
 * plus a request id; and `k` plus the digest of an Idempotency-Key. Readers leave unknown fields alone, since other Limpet versions may
 * share the repository.
 */
export const headField = 'head';
export const attributeField = (name: string): string => JSON.stringify(name);
export const requestField = (request: string): string => `r${request}`;
export const keyField = (key: string): string => `k${key}`;
export const idleTimeoutField = attributeField(idleTimeoutAttribute);

/** Whether the field is deleted when the session ends: an attribute, or a response stored under an Idempotency-Key. */
export const isOfLiving = (field: string): boolean => field.startsWith('"') || field.startsWith('k');

/** Whether the field is a request log entry. */
export const isOfLog = (field: string): boolean => field.startsWith('r');

const empty = new Uint8Array();
const newline = 10;

/** The version number, a space, and a name that its writer never uses twice. */
export const formatMark = ({ version, by }: VersionStamp): string => `${version} ${by}`;

export function parseMark(text: string): VersionStamp {
  const [version, by = ''] = text.split(' ');
  return { version: Number(version), view: noMark.view, by };
}

const text = (words: readonly (string | number)[]): Uint8Array => Buffer.from(words.join(' '), 'latin1');

/** The words, then a line break and the response if there is one. An empty response thus differs from none. */
const withResponse = (words: readonly (string | number)[], response: Uint8Array | null): Uint8Array =>
  response === null ? text(words) : Buffer.concat([text(words), Buffer.from('\n'), response]);

function splitResponse(bytes: Uint8Array): { readonly words: readonly string[]; readonly response: Uint8Array | null } {
  const end = bytes.indexOf(newline);
  const words = Buffer.from(end === -1 ? bytes : bytes.subarray(0, end))
    .toString('latin1')
    .split(' ');
  return { words, response: end === -1 ? null : bytes.slice(end + 1) };
}

export const encodeHead = ({ createdAt, expiresAt, deleted }: ReturnType<typeof decodeHead>): Uint8Array =>
  text([createdAt, expiresAt, deleted ? 'ended' : 'lives']);

export function decodeHead(fields: StoredFields): Pick<WorkingRecord, 'createdAt' | 'expiresAt' | 'deleted'> {
  const [createdAt, expiresAt, state] = splitResponse(fields.get(headField) ?? empty).words;
  return { createdAt: Number(createdAt), expiresAt: Number(expiresAt), deleted: state === 'ended' };
}

export const countsFor = ({ idleTimeout = empty }: RecordedUse, fields: StoredFields): boolean =>
  !decodeHead(fields).deleted && Buffer.compare(fields.get(idleTimeoutField) ?? empty, idleTimeout) === 0;

/** Moves the times that lifetimes count from to a clock that is `ms` ahead. `createdAt` stays: it tells the sessions of one id apart. */
export function shiftTimes(fields: StoredFields, ms: number): StoredFields {
  if (ms === 0) return fields;
  const shifted = new Map(fields);
  for (const [field, value] of fields) {
    if (field !== headField && !isOfLog(field) && !field.startsWith('k')) continue;
    const { words, response } = splitResponse(value);
    const place = field === headField ? 1 : 3;
    shifted.set(
      field,
      withResponse(
        words.map((word, at) => (at === place ? Number(word) + ms : word)),
        response,
      ),
    );
  }
  return shifted;
}

export const encodeEntry = ({ state, version, commits, at, response }: RequestLogEntry): Uint8Array =>
  withResponse([state, version, commits, at], response);

export const encodeKept = ({ print, request, state, until, response }: StoredResponse): Uint8Array =>
  withResponse([print, request, state, until], response);

/** Whether both entries describe the same commit. The response is ignored, since it may have been dropped. */
export const isSameEntry = (a: Uint8Array | undefined, b: Uint8Array): boolean =>
  a !== undefined && splitResponse(a).words.join() === splitResponse(b).words.join();

export function encodeRecord(record: WorkingRecord): Map<string, Uint8Array> {
  const fields = new Map<string, Uint8Array>([[headField, encodeHead(record)]]);
  for (const [name, value] of record.attributes) fields.set(attributeField(name), value);
  for (const entry of record.log.values()) fields.set(requestField(entry.request), encodeEntry(entry));
  for (const kept of record.kept.values()) fields.set(keyField(kept.key), encodeKept(kept));
  return fields;
}

/** The caller supplies `touchedAt`, because the fields do not contain the last use. */
export function decodeRecord(id: SessionId, { mark, fields }: StoredVersion, touchedAt: number): WorkingRecord {
  const attributes = new Map<string, Uint8Array>();
  const log: RequestLogEntry[] = [];
  const kept: StoredResponse[] = [];
  for (const [field, value] of fields) {
    if (field.startsWith('"')) attributes.set(JSON.parse(field), value);
    else if (field.startsWith('r')) log.push(...decodeEntry(field.slice(1), value));
    else if (field.startsWith('k')) kept.push(...decodeKept(field.slice(1), value));
  }
  log.sort((a, b) => a.at - b.at);
  kept.sort((a, b) => a.until - b.until);
  return workingRecord({ id, mark: parseMark(mark), attributes, log, kept, touchedAt, ...decodeHead(fields) });
}

function decodeEntry(name: string, value: Uint8Array): readonly RequestLogEntry[] {
  const request = parseRequestId(name);
  const { words, response } = splitResponse(value);
  const [state, version, commits, at] = words;
  if (request === null || (state !== 'committed' && state !== 'carried')) return [];
  return [{ request, state, version: Number(version), commits: Number(commits), at: Number(at), response }];
}

function decodeKept(name: string, value: Uint8Array): readonly StoredResponse[] {
  const key = parseKeyName(name);
  const { words, response } = splitResponse(value);
  const [print = '', by = '', state, until] = words;
  const request = parseRequestId(by);
  if (key === null || request === null || (state !== 'committed' && state !== 'carried')) return [];
  return [{ key, print, request, state, response, until: Number(until) }];
}
