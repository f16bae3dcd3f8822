import { createHash } from 'node:crypto';

const paths = (list: string): readonly string[][] => list.split(' ').map((path) => path.split('.'));

/** Where apps have the names of a user. The order is part of the stored format: append only. */
const fields = {
  /** No two accounts share one of these. */
  handle: paths(
    'username userName user_name login email mail emailAddress email_address handle phone sub googleId githubId facebookId local.email local.username emails.0.value profile.id google.id facebook.id itself',
  ),
  /** Two people may share these. */
  name: paths(
    'name displayName display_name fullName full_name nickname nick firstName first_name lastName last_name user',
  ),
  /** An equal value proves the same account, but another proves nothing: fixed users may get new ones at each start. */
  proof: paths('id _id uuid createdAt created_at salt password passwordHash password_hash'),
};

/** A random id, a time of day, or a salted hash. Counters and plain passwords recur. */
const unrepeatable = /^(?:[0-9a-f]{24}|[0-9a-f]{8}-[0-9a-f-]{27}|1\d{12}|\d{4}-\d\d-\d\d[t ]\d\d:.+|\$\w+\$.{40,})$/;

/** 48 bits. The session must not reveal the fields, and one wrong match in 2^48 does not matter. */
const digestOf = (text: string): string => createHash('sha256').update(text).digest('base64url').slice(0, 8);

function textOf(value: unknown): string {
  if (typeof value === 'string' || typeof value === 'number') return String(value).toLowerCase();
  // Dates, and MongoDB's ids.
  const json: unknown = Object(value).toJSON?.();
  return typeof json === 'string' ? json.toLowerCase() : '';
}

/** A user that is only a text has the field `itself`, because nothing says which of its names that text is. */
const textAt = (user: unknown, path: readonly string[]): string =>
  textOf(
    path.reduce((value: unknown, name) => Object(value)[name], typeof user === 'object' ? user : { itself: user }),
  );

/** The user's handles and names, in lower case. */
export const namesOf = (user: unknown): readonly string[] =>
  [...fields.handle, ...fields.name].map((path) => textAt(user, path)).filter((text) => text !== '');

/** Whether the id in a session looks like a counter, which begins anew with the process: `3`, `'u3'`, `{ id: 3 }`. */
export const isCounter = (id: unknown): boolean =>
  /^\D{0,16}\d{1,6}$/.test(textOf(typeof id === 'object' ? Object(id).id : id));

/**
 * Says who a user is: `<digest of the id in the session> h0:<digest> n1:<digest> …`, with a letter and a number for each field that the user
 * has. Null if none of them names the user.
 */
export function digestUser(id: unknown, user: unknown): string | null {
  if (typeof user !== 'object' && textOf(user) === textOf(id)) return null;
  const parts = [digestOf(JSON.stringify(id))];
  for (const [kind, list] of Object.entries(fields)) {
    if (kind === 'proof' && parts.length === 1) return null;
    for (const [at, path] of list.entries()) {
      const text = textAt(user, path);
      if (kind === 'proof' ? unrepeatable.test(text) : text !== '') parts.push(`${kind[0]}${at}:${digestOf(text)}`);
    }
  }
  return parts.join(' ');
}

const nameFieldsOf = (digest: string): string => String(digest.match(/ [hn]\d+:/g));

/**
 * Whether the same id now means another person. Users with other fields are not compared: a sign-in may have a provider's profile, and a
 * lookup the app's own account.
 */
export function isOtherUser(before: string, now: string): boolean {
  const [id, ...parts] = before.split(' ');
  if (!now.startsWith(`${id} `) || nameFieldsOf(before) !== nameFieldsOf(now)) return false;
  const ofKind = (kind: string): string[] => parts.filter((part) => part.startsWith(kind));
  const isKept = (part: string): boolean => now.includes(` ${part}`);
  if (ofKind('p').some(isKept)) return false;
  return ofKind('h').length > 0 ? !ofKind('h').some(isKept) : !ofKind('n').every(isKept);
}

/** Whether any name is in both digests, in whichever field. */
export function shareName(before: string, now: string): boolean {
  const names = (digest: string): string[] => digest.match(/(?<= [hn]\d+:)\S+/g) ?? [];
  return names(before).some((name) => names(now).includes(name));
}
