/**
 * `limpet start` prints a URL with the admin token in the fragment, which browsers do not send. The page stores the token for this tab
 * only, and removes it from the address bar so that it is not shared with the URL.
 */
const place = 'limpet-token';

export function takeTokenFromAddress(): void {
  const found = /^#token=([^&]+)$/.exec(location.hash)?.[1];
  if (found === undefined) return;
  keepToken(decodeURIComponent(found));
  history.replaceState(null, '', location.pathname);
}

export const token = (): string | null => sessionStorage.getItem(place);

export const keepToken = (text: string): void => sessionStorage.setItem(place, text.trim());

export const forgetToken = (): void => sessionStorage.removeItem(place);
