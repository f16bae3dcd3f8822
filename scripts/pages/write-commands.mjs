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
  if (options.length === optionNames.length) return 'It accepts every [option](configuration.md).';
  if (options.every((name) => findingOptions.includes(name))) return '';
  return `It accepts these [options](configuration.md): ${listOf(options.map((name) => code(flagOf(name))))}.`;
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

A _node_ is one instance of your app, such as \`n2\`, and its _worker_ is the process that runs it. A session's _buddy_ is the node that takes over if the session's own node dies. A _trial_ is a startup check of new code, which Limpet runs before it stops your only node. The [glossary](glossary.md) explains the other terms.

| task | commands |
|---|---|
${groups.map(formatIndexRow).join('\n')}

A command exits with 0 on success, 1 on failure, and 2 on a usage error. With \`--json\`, it prints JSON instead of text. Only ${namesWhere(({ flags }) => !flags.some(isJson))} lack that flag.

Commands find the running cluster through its _run directory_, where the cluster keeps its state. They look for \`.limpet\` in the working directory, and then in each parent folder. To use a different run directory, pass \`--run-dir\`, or pass \`--config\` with a file that sets it.

If you have installed [a service](production.md), commands find it from any folder except another app's. If you have several services, run the command in the folder of the one you want, or pass \`--service <name>\`.

Anyone who has a session's id or cookie can use that session, and other users of the machine can see a command's arguments. To keep an id or cookie private, write \`-\` in its place and pass the value on standard input.

${groups.map(([task, some]) => `## ${task}\n\n${some.map(formatCommand).join('\n\n')}`).join('\n\n')}
`;

const file = fileURLToPath(new URL('../../docs/commands.md', import.meta.url));
if (process.argv[1] === fileURLToPath(import.meta.url)) writeFileSync(file, commandsPage());
