/**
 * Checks the manual's examples as far as possible without a cluster: every example is covered by a test,
 * commands parse, and data matches its schema.
 */
import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { Command } from "commander";
import { parse as parseToml } from "smol-toml";
import { afterAll, describe, expect, test } from "vitest";
import * as z from "zod";
import { createProgram, run } from "../../cli/program.ts";
import manifest from "../../package.json" with { type: "json" };
import { INSTALLATION as ROOT } from "../../process/installation.ts";
import { pulled } from "../../src/api/workers.ts";
import { parseConfiguration } from "../../src/config/configuration.ts";
import { variables } from "../../src/config/variables.ts";
import { circuits } from "../../src/proofs/built-in/index.ts";
import { circuitDefinition } from "../../src/proofs/systems/index.ts";
import { routes } from "../../src/router/routes/index.ts";
import { readProversFile } from "../../worker-sim/commands/provers-file.ts";
import {
  checkOf,
  commandsOf,
  type Example,
  examplesOf,
  isScript,
  matchesException,
  NOT_RUN,
  PAGES,
  TESTED_ELSEWHERE,
  textOf,
} from "./examples.ts";

const examples = PAGES.flatMap((page) => examplesOf(page));
const placeOf = ({ page, line }: Example): string => `${page}.md:${line}`;
const placed = (some: readonly Example[]) => some.map((example) => [placeOf(example), example] as const);

describe("example coverage", () => {
  test("every example is covered by a test", () => {
    expect(examples.filter((example) => checkOf(example) === undefined).map(placeOf)).toEqual([]);
  });

  test("each listed exception matches exactly one example, and the test that covers it mentions the example's page", () => {
    for (const exception of [...TESTED_ELSEWHERE, ...NOT_RUN])
      expect(
        examples.filter((example) => matchesException(example, exception)),
        exception.join(),
      ).toHaveLength(1);
    for (const [page, , file] of TESTED_ELSEWHERE)
      expect(readFileSync(join(ROOT, file), "utf8"), file).toMatch(new RegExp(`${page}(\\.md|")`));
  });

  test("a new shell example is run by default, and an unrecognized code block is reported as untested", () => {
    const blocks = ["sh\ntroika tasks", "go\nfunc main() {}", "text\ntroika tasks", "\nls"];
    const markdown = blocks.map((block) => `\`\`\`${block}\n\`\`\`\n`).join("\n");
    for (const page of [markdown, markdown.replaceAll(/^(?=.)/gm, "   ")])
      expect(examplesOf("new", page).map(checkOf)).toEqual(["local", undefined, undefined, undefined]);
  });
});

describe("commands", async () => {
  const program = await createProgram();
  /**
   * Replaces each command's action, so that examples are parsed but not run. `deploy` forwards unknown flags
   * to wrangler instead of rejecting them, so we check that its help lists them.
   */
  function disarm(command: Command): void {
    command.commands.forEach(disarm);
    command.action(() => {
      for (const flag of command.args.filter((word) => word.startsWith("--")))
        expect(command.helpInformation()).toContain(flag);
    });
  }
  program.commands.forEach(disarm);

  /**
   * Extracts the arguments of each `troika` call, substituting dummy values for URL variables and files to
   * upload.
   */
  function callsOf(script: string): readonly (readonly string[])[] {
    return commandsOf(script).flatMap((command) => {
      const line = command.replaceAll("\\\n", "").replaceAll(/<[a-z][^<>]*>| …$| # .*/g, "");
      const [, call] = /(?:^|[ (])troika (?=[a-z])((?:'[^']*'|"(?:\\.|[^"\\])*"|[^|>&)])*)/.exec(line) ?? [];
      const words = call?.match(/'[^']*'|"(?:\\.|[^"\\])*"|\S+/g);
      const plain = (word: string) =>
        word.replace(/^(['"])(.*)\1$/s, "$2").replace(/^\$\w*URL/, "https://a.example");
      const existing = (word: string, at: number, all: readonly string[]) =>
        /^--(file|artifact)$/.test(all[at - 1] ?? "")
          ? word.replace(/=.*/, `=${import.meta.filename}`)
          : word;
      return words ? [words.map(plain).map(existing)] : [];
    });
  }

  const scripts = examples.filter(isScript);

  test.each(placed(scripts.filter(({ text }) => callsOf(text).length > 0)))(
    "the CLI accepts the commands at %s",
    async (_, { text }) => {
      for (const call of callsOf(text))
        await expect(run(program, call), call.join(" ")).resolves.toBeUndefined();
    },
  );

  test("troika calls are found anywhere in a script, and invalid ones are rejected", async () => {
    const script = `A=<the pool's> troika pool  # it's\necho "B=$(npx troika key \\\n 'a b')" > c\nsudo useradd troika -r`;
    expect(callsOf(script)).toEqual([["pool"], ["key", "a b"]]);
    for (const call of ["deploy --roling", "hosts create hosts", "stop", "start --replicas 2"])
      await expect(run(program, call.split(" ")), call).rejects.toThrow();
  });

  test("the npm scripts and repository files used in examples exist", () => {
    const text = scripts.map((script) => script.text).join("");
    const named = (pattern: RegExp) => Array.from(text.matchAll(pattern), ([, name = ""]) => name);
    expect(Object.keys(manifest.scripts)).toEqual(expect.arrayContaining(named(/\bnpm run ([\w:-]+)/g)));
    const files = named(/\bnpx (?:node|vitest run) (\S+)/g);
    expect(files.filter((file) => !existsSync(join(ROOT, file)))).toEqual([]);
  });
});

describe("data", () => {
  const directory = mkdtempSync(join(tmpdir(), "troika-examples-"));
  afterAll(() => rmSync(directory, { recursive: true }));

  /**
   * Returns a value's validation errors, including fields that the schema would silently ignore. A string
   * that contains `…` has been abbreviated, so only its type is checked.
   */
  function faultsOf(schema: z.ZodType | undefined, value: object): readonly string[] {
    if (schema === undefined) return ["it has no schema"];
    const at = (path: readonly PropertyKey[]) =>
      path.reduce<unknown>((part, key) => Object(part)[key], value);
    const isShortened = (part: unknown) => typeof part === "string" && part.includes("…");
    const issues = (schema.safeParse(value).error?.issues ?? []).filter(
      ({ code, path }) => code === "invalid_type" || !isShortened(at(path)),
    );
    const unknown = Object.keys(value).filter(
      (key) => schema instanceof z.ZodObject && !(key in schema.shape),
    );
    return [
      ...issues.map(({ path, message }) => `${path.join(".")}: ${message}`),
      ...unknown.map((key) => `${key} is unknown`),
    ];
  }

  function faultsOfJson(text: string): readonly string[] {
    const value = JSON.parse(text);
    if ("system" in value) return faultsOf(circuitDefinition, value);
    if ("S3_URL" in value) return faultsOf(variables, value);
    if ("leases" in value) return faultsOf(pulled.omit({ request_id: true }), value);
    if ("circuits" in value || "hosts" in value) {
      writeFileSync(join(directory, "provers.json"), text);
      readProversFile(join(directory, "provers.json"));
      return [];
    }
    const faults = Array.from(circuits.values(), ({ input }) => faultsOf(input, value));
    return faults.some(({ length }) => length === 0)
      ? []
      : ["no built-in circuit takes it", ...faults.flat()];
  }

  function faultsOfRequest(text: string): readonly string[] {
    const [, method, path = "", body = ""] = /^(\w+) (\S+)\n\n(.*)/s.exec(text) ?? [];
    const route = routes.find(
      (one) => one.method === method && new RegExp(`^${one.path.replaceAll(/:\w+/g, "[^/]+")}$`).test(path),
    );
    return faultsOf(route?.body ?? route?.documentedBody, JSON.parse(body));
  }

  function faultsOfVariables(text: string): readonly string[] {
    const vars = parseToml(text).vars as Record<string, string>;
    parseConfiguration(vars);
    return faultsOf(variables, vars);
  }

  test.each(placed(examples.filter((example) => checkOf(example) === "data")))(
    "the example at %s matches its schema",
    (_, { language, text }) => {
      if (language === "http") expect(faultsOfRequest(text)).toEqual([]);
      else if (language === "toml") expect(faultsOfVariables(text)).toEqual([]);
      else expect(text.split(/^(?=\{)/m).flatMap(faultsOfJson)).toEqual([]);
    },
  );

  test("an invalid route, field or value is detected", () => {
    const pull = "POST /api/v1/workers/a/pull\n\n";
    expect(faultsOfRequest('POST /api/v1/pull\n\n{"boot_id":"a"}')).toHaveLength(1);
    expect(faultsOfRequest(`${pull}{"boot_id":"a","waits":1}`)).toEqual(["waits is unknown"]);
    expect(faultsOfRequest(`${pull}{"boot_id":"…","max":"…"}`)).toHaveLength(1);
    expect(faultsOfJson('{"preimage":["1"]}')).not.toEqual([]);
    expect(() => faultsOfJson('{"circuits":{"a":{"command":["b"]}}}')).toThrow();
  });
});

test("every page calls a clone's CLI through the same alias, which works in any directory", () => {
  const taught = PAGES.flatMap(
    (page) => textOf(page).match(/(?<=`)[^`\n]*cli\/troika\.js[^`\n]*(?=`)/g) ?? [],
  );
  const [alias, ...others] = new Set(taught);
  expect(others).toEqual([]);
  const env = { ...process.env, PATH: `${dirname(process.execPath)}:${process.env.PATH}` };
  const script = `shopt -s expand_aliases\n${alias}\ncd /\ntroika --version`;
  expect(execFileSync("bash", ["-c", script], { cwd: ROOT, env, encoding: "utf8" })).toContain(
    manifest.version,
  );
});
