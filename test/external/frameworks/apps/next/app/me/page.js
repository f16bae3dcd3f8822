import { connection } from 'next/server';
import { describeUser } from '../../account.js';

export default async function Me() {
  await connection();
  return <p>{await describeUser()}</p>;
}
