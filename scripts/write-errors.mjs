// Writes docs/errors.md from the tables in packages/core/src/errors; test/house/errors-page.test.ts compares.
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { errorTable, warningTable } from '@limpet/core';

const sections = {
  operator: ['For the operator', 'The cause is in the command line, the configuration or the machine.'],
  app: ["For the app's developer", "The cause is in the app's code."],
  client: ['For the client', 'The cause is in the request.'],
  cluster: ['States of the cluster', 'These errors usually go away by themselves.'],
};

function formatRow([code, { retryable, status, text }]) {
  const cell = text.replaceAll('|', '\\|').replaceAll('\n', ' ');
  return `| \`${code}\` | ${[status, retryable && 'retry'].filter(Boolean).join(', ')} | ${cell} |`;
}

export function errorsPage(table) {
  const errors = Object.entries(table).sort(([a], [b]) => (a < b ? -1 : 1));
  const faults = new Set([...Object.keys(sections), ...errors.map(([, { fault }]) => fault)]);
  const tables = [...faults].map((fault) => {
    const [title, about] = sections[fault];
    const rows = errors.filter(([, error]) => error.fault === fault).map(formatRow);
    return `## ${title}\n\n${about}\n\n| code | status | text |\n|---|---|---|\n${rows.join('\n')}\n`;
  });
  const warnings = Object.entries(warningTable).map(([code, cause]) => `| \`${code}\` | ${cause} |`);
  return `# Errors

Every error has a stable code. The status is that of the HTTP response, if there is one; _retry_ means that trying again can help.
Words in braces are filled in. \`npm run docs\` writes this page from the code.

${tables.join('\n')}
## Warnings

These warnings appear in a worker's output and in \`process.on('warning')\`.

| code | cause |
|---|---|
${warnings.join('\n')}
`;
}

const file = fileURLToPath(new URL('../docs/errors.md', import.meta.url));
if (process.argv[1] === fileURLToPath(import.meta.url)) writeFileSync(file, errorsPage(errorTable));
