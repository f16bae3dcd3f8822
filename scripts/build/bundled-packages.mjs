/** The packages that are copied into Limpet's bundle, with their own dependencies. An app that installs Limpet does not get them. */
export const bundledPackages = [
  // Apps load this ES module with Limpet, and Jest turns only Limpet's own folder into CommonJS (docs/session-rules.md).
  'cookie',
  // npm would link the commands of these into the app's node_modules/.bin, where `dotenv` replaces the command of dotenv-cli.
  'acorn',
  'dotenv',
  'pino',
  'yaml',
];
