import { render } from 'preact';
import './style/style.css';
import './style/map.css';
import './style/panels.css';
import './style/tables.css';
import { consumeTokenInAddress } from './live/api.ts';
import { type LiveState, needsRedraw, subscribe } from './live/stream.ts';
import { Page } from './page.tsx';

const root = document.querySelector('#page');
if (root === null) throw new Error('the page has no element #page');

consumeTokenInAddress();
addEventListener('hashchange', consumeTokenInAddress);
let latest: LiveState | null = null;
let shown: LiveState | null = null;
const show = (): void => {
  if (latest === null || document.hidden || !needsRedraw(shown, latest)) return;
  shown = latest;
  render(<Page live={latest} />, root);
};
document.addEventListener('visibilitychange', show);
subscribe((live) => {
  latest = live;
  show();
});
