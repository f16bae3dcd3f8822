// A cache whose entries are deleted in all workers. database.mjs is your own. See docs/sockets.md in Limpet's package.
import { publish, subscribe } from 'limpet/broadcast';
import * as database from './database.mjs';

const cache = new Map();
subscribe('prices', (sku) => cache.delete(sku));

export async function priceOf(sku) {
  const known = cache.get(sku);
  if (known !== undefined && known.until > Date.now()) return known.price;
  const price = await database.readPrice(sku);
  cache.set(sku, { price, until: Date.now() + 60_000 });
  return price;
}

export async function changePrice(sku, price) {
  await database.writePrice(sku, price);
  publish('prices', sku);
}
