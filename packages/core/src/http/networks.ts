/** Network names that are accepted in lists of proxies, as in Express's `trust proxy`. */
export const namedNetworks: { readonly [name: string]: readonly string[] } = {
  loopback: ['127.0.0.0/8', '::1/128'],
  linklocal: ['169.254.0.0/16', 'fe80::/10'],
  uniquelocal: ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', 'fc00::/7'],
};

/** The addresses and networks that an entry stands for: a name's, or the entry itself. */
export const networksOf = (entry: string): readonly string[] =>
  Object.hasOwn(namedNetworks, entry) ? (namedNetworks[entry] ?? []) : [entry];

/** The front of a machine's sites connects from this address, so that an app can call itself from 127.0.0.1 without a PROXY header. */
export const frontAddress = '127.0.0.80';

export const [httpPort, httpsPort] = [80, 443];
