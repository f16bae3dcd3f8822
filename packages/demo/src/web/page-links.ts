export const pageLinks: readonly (readonly [path: string, name: string])[] = [
  ['/overview', 'Overview'],
  ['/balance', 'Balance'],
  ['/transactions', 'Transactions'],
  ['/transfer', 'Transfer'],
  ['/preferences', 'Preferences'],
];

/** The page to which a button leads back. `back` comes from the client, so it counts only if it is one of the pages. */
export const pageNamed = (back: unknown): string => pageLinks.find(([path]) => path === back)?.[0] ?? '/overview';
