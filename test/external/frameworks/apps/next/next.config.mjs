export default {
  serverExternalPackages: ['limpet'],
  output: process.env.NEXT_OUTPUT,
  compress: process.env.NEXT_COMPRESS !== 'off',
  // The packages are two folders up.
  outputFileTracingRoot: new URL('../..', import.meta.url).pathname,
};
