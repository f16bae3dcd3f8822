import { describeUser } from '../account.js';

export const loader = () => describeUser();

export default function Me({ loaderData }) {
  return <p>{loaderData}</p>;
}
