/** `npm run docs`: writes docs/reference/cli.md from the definitions of the commands. */
import { writeFile } from "node:fs/promises";
import { Command, Help, type Option } from "commander";
import { TARGET_HEADING, withTarget } from "../cli/connection/flags.ts";
import { createProgram } from "../cli/program.ts";

const help = new Help();

const INTRODUCTION = `# Command line

Run \`npx troika COMMAND\`, or \`npm run troika -- COMMAND\` in a clone. Every command has \`--help\`, and \`troika --version\`
prints the version. \`npm run docs\` writes this page.

The exit code is 0 for success, 1 for a failure, and 2 for wrong arguments. Errors, warnings and progress go to standard
error. Control characters in other people's text are shown as escapes.

## Cluster options

The token comes from the file that \`TROIKA_TOKEN_FILE\` names, or else from \`TROIKA_TOKEN\`, because arguments are visible to other users of a machine.`;

type Row = readonly [term: string, meaning: string];

const rowOf = (option: Option): Row => [option.flags, help.optionDescription(option)];

function table(rows: readonly Row[]): string {
  const cell = (text: string): string => text.replaceAll("|", "\\|");
  return [
    "| argument | meaning |",
    "|---|---|",
    ...rows.map(([term, meaning]) => `| \`${cell(term)}\` | ${cell(meaning)} |`),
  ].join("\n");
}

function section(command: Command, parents = ""): readonly string[] {
  const name = `${parents}${command.name()}`;
  const options = command.options.filter(({ hidden }) => !hidden);
  const own = options.filter(({ helpGroupHeading }) => helpGroupHeading !== TARGET_HEADING);
  const rows = [
    ...command.registeredArguments.map(
      (argument): Row => [argument.name(), help.argumentDescription(argument)],
    ),
    ...own.map(rowOf),
  ];
  const shared = own.length < options.length ? " It takes the [cluster options](#cluster-options)." : "";
  return [
    `### ${name}`,
    `\`troika ${name} ${command.usage()}\`: ${command.description()}.${shared}`,
    ...(rows.length === 0 ? [] : [table(rows)]),
    ...help.visibleCommands(command.helpCommand(false)).flatMap((verb) => section(verb, `${name} `)),
  ];
}

/** The expected content of docs/reference/cli.md. */
export async function cliPage(): Promise<string> {
  const groups = Map.groupBy((await createProgram()).commands, (command) => command.helpGroup());
  const sections = [...groups].flatMap(([heading, commands]) => [
    `## ${heading.replace(":", "")}`,
    ...commands.flatMap((command) => section(command)),
  ]);
  return `${[INTRODUCTION, table(withTarget(new Command()).options.map(rowOf)), ...sections].join("\n\n")}\n`;
}

if (import.meta.main) await writeFile(new URL("../docs/reference/cli.md", import.meta.url), await cliPage());
