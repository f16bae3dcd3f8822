import { revalidatePath } from 'next/cache';

export function POST() {
  revalidatePath('/me');
  return new Response('published');
}
