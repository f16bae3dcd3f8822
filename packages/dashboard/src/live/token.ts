/**
 * `limpet start` prints a URL with the admin token in the fragment, which browsers do not send. The page stores the token for this tab
 * only, and removes it from the address bar so that it is not shared with the URL.
 */
const key = 'limpet-token';

export function takeTokenFromAddress(): void {
  const found = /^#token=([^&]+)$/.exec(location.hash)?.[1];
  if (found === undefined) return;
  keepToken(new URLSearchParams(`token=${found.replaceAll('+', '%2B')}`).get('token') ?? '');
  history.replaceState(null, '', location.pathname);
}

export const token = (): string | null => sessionStorage.getItem(key);

export function keepToken(text: string): void {
  sessionStorage.setItem(key, text.trim());
  dispatchEvent(new Event(key));
}

export function forgetToken(): void {
  if (token() === null) return;
  sessionStorage.removeItem(key);
  dispatchEvent(new Event(key));
}

export const watchToken = (changed: () => void): void => addEventListener(key, changed);
