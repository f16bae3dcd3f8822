import { defineConfig } from 'vite';

/** Static files without anything inline: the admin port's Content-Security-Policy needs no exception for them. */
export default defineConfig({
  base: './',
  oxc: { jsx: { runtime: 'automatic', importSource: 'preact' } },
  build: {
    target: 'es2022',
    assetsInlineLimit: 0,
    license: { fileName: 'licences.md' },
    modulePreload: false,
    reportCompressedSize: false,
    // These warnings only reflect the speed of the machine.
    rolldownOptions: { checks: { pluginTimings: false } },
  },
});
