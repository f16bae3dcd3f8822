import {
  cookieValuesMax,
  keyOfSignedPair,
  parseSealedId,
  parseSessionId,
  readCookie,
  type SessionId,
  type SipKey,
  sessionIdCharacters,
  unsigned,
} from '@limpet/core';

/** How session ids are found: names as configured, every key that verifies. */
export interface SessionNames {
  readonly cookieName: string;
  /** Lower case; null when ids travel in cookies only. */
  readonly headerName: string | null;
  readonly macKeys: readonly SipKey[];
}

/**
 * The session id of a request, or null. Tries the header, then the first cookie with a valid MAC, which the app's session middleware may
 * have signed too. An invalid id is ignored: it is never ranked, looked up or passed on.
 */
export const findSession = (
  headerValue: string | undefined,
  cookie: string | undefined,
  names: SessionNames,
): SessionId | null => findSessions(headerValue, cookie, names)[0] ?? null;

/** All distinct valid ids, those of the cluster's cookie first. A browser has several cookies of one name after a release has changed their domain or path. */
export function findSessions(
  headerValue: string | undefined,
  cookie: string | undefined,
  names: SessionNames,
): readonly SessionId[] {
  const fromHeader = headerValue === undefined ? null : parseSessionId(headerValue.trim(), names.macKeys);
  if (fromHeader !== null) return [fromHeader];
  const found: SessionId[] = [];
  for (const value of readCookie(cookie, names.cookieName)) {
    const id = parseSessionId(unsigned(value), names.macKeys);
    if (id !== null && !found.includes(id)) found.push(id);
  }
  if (cookie !== undefined) addSignedIds(cookie, names.macKeys, found);
  return found;
}

/** The id inside a request's sealed session, or null. Any node can serve such a session, so the id only tells its version of the app. */
export function findSealedSession(
  headerValue: string | undefined,
  cookie: string | undefined,
  { cookieName, macKeys }: SessionNames,
): SessionId | null {
  const values = [headerValue?.trim() ?? '', ...readCookie(cookie, cookieName)];
  return values.map((value) => parseSealedId(value, macKeys)).find((id) => id !== null) ?? null;
}

/** The version of an id makes its first character one of these. */
const signedId = /[E-H][\w-]{39}\.(?=[\w+/%-]{16})/y;

/**
 * The middleware of an unchanged app names its cookie as it likes, and writes the id, a dot and its own signature. So these ids are found
 * by their MAC under any name, also before the app has loaded its middleware.
 */
function addSignedIds(cookie: string, macKeys: readonly SipKey[], found: SessionId[]): void {
  const paired = parseSessionId(keyOfSignedPair(cookie) ?? '', macKeys);
  if (paired !== null && !found.includes(paired)) found.push(paired);
  let checks = 0;
  for (let dot = cookie.indexOf('.', sessionIdCharacters); dot !== -1; dot = cookie.indexOf('.', dot + 1)) {
    signedId.lastIndex = dot - sessionIdCharacters;
    if (!signedId.test(cookie)) continue;
    const id = parseSessionId(cookie.slice(dot - sessionIdCharacters, dot), macKeys);
    if (id !== null && !found.includes(id)) found.push(id);
    checks += 1;
    if (checks === cookieValuesMax) return;
  }
}
