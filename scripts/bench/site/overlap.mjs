// Each user signs in, sends two requests at once that set different attributes of the session, and then looks at what the session has.
import { setTimeout as sleep } from 'node:timers/promises';
import { exchange } from '../cluster.mjs';

const attributes = ['cart', 'theme'];
const arrivalEveryMs = 20;

async function losesChange({ url, agent }) {
  const ask = async (method, path, cookie) => {
    const response = await exchange(new URL(path, url), { method, cookie, agent });
    if (response.status !== 200) throw new Error(`${method} ${path} has got status ${response.status}`);
    return response;
  };
  const cookie = (await ask('POST', '/')).sets.map((line) => line.split(';')[0]).join('; ');
  await Promise.all(attributes.map((name) => ask('POST', `/attributes/${name}`, cookie)));
  const kept = JSON.parse((await ask('GET', '/attributes', cookie)).text);
  if (!kept.includes('count')) throw new Error('a user was signed out');
  return !attributes.every((name) => kept.includes(name));
}

/** Resolves with the number of users who have lost one of their two changes. */
export async function measureOverlap(side, users) {
  const visits = Array.from({ length: users }, (_, at) => sleep(at * arrivalEveryMs).then(() => losesChange(side)));
  return (await Promise.all(visits)).filter(Boolean).length;
}
