import { redirect } from 'react-router';
import { actions } from '../account.js';

export async function action({ request, params }) {
  await actions[params.action](await request.formData());
  return redirect('/me', { status: 303, headers: { 'set-cookie': 'seen=yes' } });
}
