// The requests of a page view with the header lines of Chromium, in its order. No two that follow each other have the same lines.
const agent = 'Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36';
const brands = '"Chromium";v="140", "Not=A?Brand";v="24"';
const pageTypes =
  'text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,image/apng,*/*;q=0.8,application/signed-exchange;v=b3;q=0.7';
const imageTypes = 'image/avif,image/webp,image/apng,image/svg+xml,image/*,*/*;q=0.8';

/** Path and headers of each. `session`: the cookie of the user, which stands between those of other parts of the site. */
export function pageView(origin, session) {
  const last = (referer) => ({
    Referer: `${origin}${referer}`,
    'Accept-Encoding': 'gzip, deflate, br, zstd',
    'Accept-Language': 'en-US,en;q=0.9',
    Cookie: `_ga=GA1.1.1820391745.1766000000; ${session}; theme=dark; consent=necessary%2Cstatistics`,
  });
  const page = {
    path: '/orders?page=2',
    headers: {
      'sec-ch-ua': brands,
      'sec-ch-ua-mobile': '?0',
      'sec-ch-ua-platform': '"Linux"',
      'Upgrade-Insecure-Requests': '1',
      'User-Agent': agent,
      Accept: pageTypes,
      'Sec-Fetch-Site': 'same-origin',
      'Sec-Fetch-Mode': 'navigate',
      'Sec-Fetch-User': '?1',
      'Sec-Fetch-Dest': 'document',
      ...last('/orders'),
    },
  };
  const resource = (path, types, mode, destination) => ({
    path,
    headers: {
      'sec-ch-ua-platform': '"Linux"',
      'User-Agent': agent,
      'sec-ch-ua': brands,
      'sec-ch-ua-mobile': '?0',
      Accept: types,
      'Sec-Fetch-Site': 'same-origin',
      'Sec-Fetch-Mode': mode,
      'Sec-Fetch-Dest': destination,
      ...last(page.path),
    },
  });
  return [
    page,
    resource('/assets/site.4f9c2a.css', 'text/css,*/*;q=0.1', 'no-cors', 'style'),
    resource('/assets/site.b81e07.js', '*/*', 'no-cors', 'script'),
    resource('/images/products/1042.webp', imageTypes, 'no-cors', 'image'),
    resource('/api/cart?fields=count,total', '*/*', 'cors', 'empty'),
  ];
}
