// Turns a process into a worker, as `--import` of bundle/preload.js does. That flag makes Node load the app as an ES module, past the hooks
// for `require` with which ts-node and its like compile it. Such apps get this file with `--require`.
const Module = require('node:module');
const { isMainThread } = require('node:worker_threads');

const preload = () => import('../bundle/preload.js');

if (isMainThread) {
  // Node calls `runMain` through this property, so that preloads can replace it.
  const { runMain } = Module;
  Module.runMain = (...args) => {
    Module.runMain = runMain;
    // Outside the promise, so that an error of the app is an uncaught exception.
    preload().then(() => setImmediate(() => Module.runMain(...args)));
  };
} else preload();
