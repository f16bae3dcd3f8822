import { cookies } from 'next/headers';
import { actions } from '../../account.js';

export async function POST(request, { params }) {
  await actions[(await params).action](await request.formData());
  (await cookies()).set('seen', 'yes');
  return new Response(null, { status: 303, headers: { location: '/me' } });
}
