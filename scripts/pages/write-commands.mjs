// Writes docs/commands.md from the help of the commands; test/repository/commands-page.test.ts compares.
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { commandGroups } from '../../packages/cli/dist/cli.js';
import { sessionIdAdvice } from '../../packages/cli-base/dist/line/flag-values.js';
import { flagOf, optionNames } from '../../packages/config/dist/options/options.js';
import { cell, code } from './markdown-text.mjs';

/** For a command that a guide describes, the page has only the summary of the help, and this link. */
const guides = {
  start: '[Start your app](running.md)',
  stop: '[Stopping and starting](guarantees.md#stopping-and-starting)',
  restart: '[Rolling restart](deploys.md#rolling-restart)',
  reload:
    '[Change the configuration](production.md#change-the-configuration) and [Restart or reload](running.md#restart-or-reload)',
  run: '[Run a one-off command](jobs.md#run-a-one-off-command)',
  upgrade: '[Upgrade Limpet or Node](upgrades.md)',
  check: '[Check your settings](configuration.md#check-your-settings)',
  service: '[Run your app as a service](production.md)',
  deploy: '[Zero-downtime deploys](deploys.md)',
  rollback: '[Roll back](rollbacks.md)',
  canary: '[Canary releases](deploys.md#canary-releases)',
  receive: '[Deploy with git](pushes.md)',
  status: '[Check the status](monitoring.md#check-the-status)',
  dashboard: '[The dashboard](monitoring.md#the-dashboard)',
  logs: '[Logs](logs.md)',
};

const isJson = ({ flag }) => flag === '--json';

const listOf = (words) => new Intl.ListFormat('en-GB').format(words);

/** The options by which a command finds its cluster. The top of the page explains them. */
const findingOptions = ['runDir', 'config'];

/** The options of `limpet start` that a command takes besides those. */
function formatOptions({ options }) {
  if (options.length === optionNames.length) return 'It takes every [option](configuration.md).';
  if (options.every((name) => findingOptions.includes(name))) return '';
  return `It takes these [options](configuration.md): ${listOf(options.map((name) => code(flagOf(name))))}.`;
}

const groups = Object.entries(commandGroups);
const commands = groups.flatMap(([, some]) => some);

/** A flag that several commands share is explained at the first of them. */
function explainFlag(name, { flag, means }) {
  if (name === 'drill' && flag === '--only') return 'Faults to inject, separated by commas. The help lists them.';
  const first = commands.find(({ flags }) => flags.some((one) => one.flag === flag && one.means === means));
  return first.name === name ? cell(means) : `As in [${first.name}](#limpet-${first.name}).`;
}

function formatCommand(command) {
  const { name, usage, summary, about, flags } = command;
  const rows = flags
    .filter((one) => !isJson(one) && !one.isHidden)
    .map((one) => `| ${cell(code(`${one.flag} ${one.placeholder}`.trim()))} | ${explainFlag(name, one)} |`);
  return [
    `### limpet ${name}`,
    `\`\`\`text\nlimpet ${usage}\n\`\`\``,
    name in guides
      ? `This command ${cell(summary)}. See ${guides[name]}.`
      : cell(about.replace(sessionIdAdvice, '').trim()),
    rows.length === 0 ? '' : `| flag | what it does |\n|---|---|\n${rows.join('\n')}`,
    formatOptions(command),
  ]
    .filter((part) => part !== '')
    .join('\n\n');
}

const namesWhere = (holds) => listOf(commands.filter(holds).map(({ name }) => code(name)));
const formatIndexRow = ([task, some]) =>
  `| ${task} | ${some.map(({ name }) => `[${name}](#limpet-${name})`).join(', ')} |`;

export const commandsPage = () => `<!-- npm run docs writes this page from the help of the commands. -->

# Commands

In your project, run the commands with \`npx\`, as in \`npx limpet kill n2\`. In a clone of Limpet's source, use \`npm run kill -- n2\`. Add \`-h\` to a command to see examples.

| task | commands |
|---|---|
${groups.map(formatIndexRow).join('\n')}

A command exits with 0 if it has succeeded, with 1 if it has failed, and with 2 if you have used it wrongly. With \`--json\`, it prints JSON instead of text. Only ${namesWhere(({ flags }) => !flags.some(isJson))} lack that flag.

A command finds the running cluster through the cluster's run directory. That is \`.limpet\` in the working directory or in the nearest folder above it. For any other, give the command \`--run-dir\`, or \`--config\` with a file that sets it. If you have installed [a service](production.md), commands find it from any folder but another app's. Of several services, they take the one in whose folder you are, or the one that \`--service <name>\` names.

Whoever has a session's id or cookie can use the session. So where a command takes one, you can write \`-\` in its place and pass it on standard input, which keeps it out of the process list.

${groups.map(([task, some]) => `## ${task}\n\n${some.map(formatCommand).join('\n\n')}`).join('\n\n')}
`;

const file = fileURLToPath(new URL('../../docs/commands.md', import.meta.url));
if (process.argv[1] === fileURLToPath(import.meta.url)) writeFileSync(file, commandsPage());
