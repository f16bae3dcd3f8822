import { actions } from '../../account.js';

export async function POST({ request, params, cookies, redirect }) {
  await actions[params.action](await request.formData());
  cookies.set('seen', 'yes');
  return redirect('/me', 303);
}
