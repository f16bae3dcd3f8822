/** The module that the supervisor passes to `--import` to turn the app's process into a worker. Importing this file loads nothing else. */
export const preloadEntry: URL = new URL('./preload.js', import.meta.url);
