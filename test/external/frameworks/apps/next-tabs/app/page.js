'use client';

import Link from 'next/link';
import { useState } from 'react';
import { order } from './order.js';

export default function Home() {
  const [text, setText] = useState('');
  return (
    <main>
      <h1>home of {process.env.NEXT_PUBLIC_BUILD}</h1>
      <button type="button" onClick={async () => setText((await import('./cart.js')).cart)}>
        cart
      </button>
      <button type="button" onClick={async () => setText(await order())}>
        order
      </button>
      <Link href="/help" prefetch={false}>
        help
      </Link>
      <p>{text}</p>
    </main>
  );
}
