// Writes docs/commands.md from the help of the commands; test/house/commands-page.test.ts compares.
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { flagOf, namesOf, optionNames } from '../packages/config/dist/options/options.js';
import { commandGroups } from '../packages/limpet/dist/cli.js';
import { cell, code } from './markdown-text.mjs';

/** For a command that a guide describes, the page has only the summary of the help, and this link. */
const guides = {
  start: '[Running an app](running.md)',
  restart: '[A rolling restart](deploys.md#a-rolling-restart)',
  reload: '[Change the configuration](production.md#change-the-configuration)',
  service: '[Production](production.md)',
  deploy: '[Deploys](deploys.md)',
  canary: '[A canary](deploys.md#a-canary)',
  receive: '[From a git push to a deploy](deploys.md#from-a-git-push-to-a-deploy)',
  dashboard: '[The dashboard](monitoring.md#the-dashboard)',
  logs: '[Logs](monitoring.md#logs)',
};

const isJson = ({ flag }) => flag === '--json';

/** The flags that mean the same for every command, and so need no row. */
function formatSharedFlags({ flags, options }) {
  const own =
    options.length === optionNames.length
      ? ['every [option](configuration.md)']
      : options.map((name) => code(flagOf(namesOf(name)[0])));
  const all = [...flags.filter(isJson).map(({ flag }) => code(flag)), ...own];
  return all.length === 0 ? '' : `It ${flags.every(isJson) ? '' : 'also '}takes ${listOf(all)}.`;
}

const listOf = (words) => new Intl.ListFormat('en-GB').format(words);

function formatCommand(command) {
  const { name, usage, summary, about, flags } = command;
  const rows = flags
    .filter((one) => !isJson(one))
    .map(({ flag, placeholder, means }) => `| ${cell(code(`${flag} ${placeholder}`.trim()))} | ${cell(means)} |`);
  return [
    `### limpet ${name}`,
    `\`\`\`text\nlimpet ${usage}\n\`\`\``,
    name in guides ? `This command ${cell(summary)}. See ${guides[name]}.` : cell(about),
    rows.length === 0 ? '' : `| flag | what it does |\n|---|---|\n${rows.join('\n')}`,
    formatSharedFlags(command),
  ]
    .filter((part) => part !== '')
    .join('\n\n');
}

const groups = Object.entries(commandGroups);
const formatIndexRow = ([task, commands]) =>
  `| ${task} | ${commands.map(({ name }) => `[${name}](#limpet-${name})`).join(', ')} |`;

export const commandsPage = () => `# Commands

In your project, run the commands with \`npx\`, as in \`npx limpet kill n2\`. In a clone of Limpet's source, use \`npm run kill -- n2\`. Add \`-h\` to a command to see examples.

| task | commands |
|---|---|
${groups.map(formatIndexRow).join('\n')}

With \`--json\`, a command prints JSON instead of text. A command exits with 0 if it has succeeded, with 1 if it has failed, and with 2 if you have used it wrongly.

A command finds the running cluster through the cluster's run directory. That is \`.limpet\` in the working directory or in the nearest folder above it, unless you give \`--run-dir\`, or a configuration file that sets it. The search stops at another user's run directory or configuration file, and says so. It also stops at a folder that everybody may write to. [Root](security.md#what-root-does-and-what-it-trusts) runs the command as the cluster's user.

${groups.map(([task, commands]) => `## ${task}\n\n${commands.map(formatCommand).join('\n\n')}`).join('\n\n')}

\`npm run docs\` writes this page from the help of the commands.
`;

const file = fileURLToPath(new URL('../docs/commands.md', import.meta.url));
if (process.argv[1] === fileURLToPath(import.meta.url)) writeFileSync(file, commandsPage());
