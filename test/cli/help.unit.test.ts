import { existsSync } from "node:fs";
import type { Command } from "commander";
import { expect, test } from "vitest";
import { EXAMPLES } from "../../cli/commands/examples.ts";
import { layoutOf } from "../../cli/local-cluster/layout.ts";
import { tryNext } from "../../cli/local-cluster/try-next.ts";
import { createProgram, run } from "../../cli/program.ts";

const tree = (command: Command): readonly Command[] => [command, ...command.commands.flatMap(tree)];

/**
 * Runs the CLI with each command's action replaced by a stub that prints `accepted`, and returns the output.
 */
async function outcomeOf(...argv: readonly string[]): Promise<string> {
  const program = await createProgram(argv[0]);
  let text = "";
  const writeOut = (more: string): void => {
    text += more;
  };
  for (const command of tree(program)) command.configureOutput({ writeOut });
  for (const command of program.commands.flatMap(tree)) command.action(() => writeOut("accepted"));
  await run(program, argv);
  return text;
}

test.each(Object.keys(EXAMPLES))("%s --help ends with valid examples", async (name) => {
  const [, examples = ""] = (await outcomeOf(name, "--help")).split("\nExamples:\n");
  for (const line of examples.trimEnd().split("\n")) {
    const [program, ...argv] = line.trim().split(" ");
    expect([program, argv[0], await outcomeOf(...argv)]).toEqual(["troika", name, "accepted"]);
  }
});

test("the top-level help points to the manual, and mentions registering circuits", async () => {
  const help = await outcomeOf("--help");
  expect(existsSync(/Documentation: (.*)/.exec(help)?.[1] ?? "")).toBe(true);
  expect(help).toMatch(/^ +circuits .*register/m);
});

test("`start` suggests `submit` before curl", () => {
  const layout = layoutOf({ stateRoot: ".", replicas: 3, port: 8080, https: false });
  expect(/ submit merkle |curl/.exec(tryNext(layout, undefined, ""))?.[0]).toBe(" submit merkle ");
});
