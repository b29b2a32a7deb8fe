import { existsSync } from "node:fs";
import type { Command } from "commander";
import { expect, test } from "vitest";
import { EXAMPLES } from "../../cli/commands/examples.ts";
import { layoutOf } from "../../cli/local-cluster/layout.ts";
import { tryNext } from "../../cli/local-cluster/try-next.ts";
import { createProgram, run } from "../../cli/program.ts";

const tree = (command: Command): readonly Command[] => [command, ...command.commands.flatMap(tree)];

/** Returns what the program prints, or `accepted` in place of the command's work. */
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

test.each(Object.keys(EXAMPLES))("the help of %s ends with examples that it accepts", async (name) => {
  const [, examples = ""] = (await outcomeOf(name, "--help")).split("\nExamples:\n");
  for (const line of examples.trimEnd().split("\n")) {
    const [program, ...argv] = line.trim().split(" ");
    expect([program, argv[0], await outcomeOf(...argv)]).toEqual(["troika", name, "accepted"]);
  }
});

test("the top page names the manual, and says that circuits are registered", async () => {
  const help = await outcomeOf("--help");
  expect(existsSync(/Documentation: (.*)/.exec(help)?.[1] ?? "")).toBe(true);
  expect(help).toMatch(/^ +circuits .*register/m);
});

test("`start` suggests `submit` before curl", () => {
  const layout = layoutOf({ stateRoot: ".", replicas: 3, port: 8080, https: false });
  expect(/ submit merkle |curl/.exec(tryNext(layout, undefined, ""))?.[0]).toBe(" submit merkle ");
});
