// The page of a shop. Each build has its own VITE_BUILD, and so its own file names.
import { io } from 'socket.io-client';

const views = [() => import('./cart.js'), () => import('./help.js')];
const socket = io({ transports: ['websocket'] });
const heard = [];
socket.on('news', (number) => heard.push(number));

globalThis.shop = {
  build: import.meta.env.VITE_BUILD,
  heard,
  socket,
  joined: socket.emitWithAck('join'),
  open: async (view) => (await views[view]()).render(),
  click: async () => (await fetch('/api/click', { method: 'POST' })).json(),
};
