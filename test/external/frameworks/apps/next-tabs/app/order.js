'use server';

export async function order() {
  return `ordered at ${process.env.NEXT_PUBLIC_BUILD}`;
}
