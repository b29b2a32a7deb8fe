/** Extracts a checkout's public names, and the version in which each state machine feature was introduced. */
import { globSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Command } from "commander";
import { build } from "esbuild";
import { clientNamesOf } from "./client-names.ts";

export interface Surface {
  readonly rules: number;
  /** The state machine version that introduced each rule, command, field and proof system. */
  readonly since: Readonly<Record<string, number>>;
  /** The public names, sorted and grouped by kind. */
  readonly names: Readonly<Record<string, readonly string[]>>;
}

/**
 * A minimal command to pass to the `since` functions, which compute the state machine version that a command
 * requires.
 */
const PLAIN_COMMAND = { task: {}, items: [], item: { type: "end" }, circuit: {} };

/**
 * Extracts the public surface of a checkout.
 *
 * @param root The checkout's root directory. Its dependencies must be installed.
 */
export async function surfaceOf(root: string): Promise<Surface> {
  const load = (file: string) => import(pathToFileURL(join(root, file)).href);
  const { RULE, RULES_VERSION } = await load("src/state-machine/rules.ts");
  const { COMMANDS } = await withPrivate(join(root, "src/state-machine/apply-command.ts"), "COMMANDS");
  const { TASK_FIELDS, RECORD_FIELDS, DEFINITION_RULES } = await withPrivate(
    join(root, "src/state-machine/versions.ts"),
    "TASK_FIELDS, RECORD_FIELDS",
  );
  const commands = Object.entries<{ since: number | ((command: object) => number) }>(COMMANDS).map(
    ([type, { since }]) => [type, typeof since === "number" ? since : since(PLAIN_COMMAND)],
  );
  const tables: Record<string, Record<string, number>> = {
    rule: RULE,
    command: Object.fromEntries(commands),
    "field of a task": { ...TASK_FIELDS, ...RECORD_FIELDS },
    "proof system": DEFINITION_RULES.systems,
    "field of a circuit": DEFINITION_RULES.fields,
    "field of an artifact": DEFINITION_RULES.artifact,
  };
  const since = Object.entries(tables).flatMap(([kind, table]) =>
    Object.entries(table).map(([name, rules]) => [`${kind} ${name}`, rules]),
  );

  const product = globSync("{src,cli,prover,worker-sim,process}/**/*.ts", { cwd: root }).map((file) =>
    readFileSync(join(root, file), "utf8"),
  );
  const names: Record<string, readonly string[]> = {
    flags: flagsOf(await (await load("cli/program.ts")).createProgram(), "troika"),
    "variables of the cluster": Object.keys((await load("src/config/variables.ts")).variables.shape),
    "variables of pool and command line": matches(product, /(?:\benv\.|\b(?=TROIKA_))([A-Z][A-Z_]*[A-Z])\b/g),
    metrics: matches(
      product.filter((text) => text.includes("/prometheus.ts")),
      /"([a-z]+(?:_[a-z]+)+)",\s+["`]/g,
    ),
    "error codes": (await load("src/api/problem.ts")).problemCodes,
    exports: exportsOf(root),
    "methods of the client": methodsOf(
      (await load("src/client/index.ts")).createClient({ url: "http://localhost" }),
    ),
    ...clientNamesOf(root),
  };
  const sorted = Object.entries(names).map(([kind, list]) => [kind, [...new Set(list)].toSorted()]);
  return { rules: RULES_VERSION, since: Object.fromEntries(since), names: Object.fromEntries(sorted) };
}

/**
 * Returns one message for each way in which `today` breaks compatibility with `released`.
 *
 * @param notes The changelog's entry for the next release. A name may go if it appears there as code.
 */
export function breakingChanges(released: Surface, today: Surface, notes: string): readonly string[] {
  const announced = new Set(matches(matches([notes], /`([^`]+)`/g), /([\w-]+)/g));
  const isAnnounced = (name: string) => announced.has(name.split(/[ ./]/).at(-1) ?? name);
  const gone = Object.entries(released.names).flatMap(([kind, names]) =>
    names
      .filter((name) => !today.names[kind]?.includes(name) && !isAnnounced(name))
      .map((name) => `${kind}: ${name} is gone`),
  );
  // Stored logs depend on a rule's number for as long as any code reads it. The other numbers only hold back
  // a command until the cluster supports it, so they can drop to 1 once every cluster does.
  const mayBecome = (name: string, since: number, now: number | undefined) =>
    name.startsWith("rule ") ? now === undefined : now === 1 && since < released.rules;
  const moved = Object.entries(released.since)
    .filter(([name, since]) => today.since[name] !== since && !mayBecome(name, since, today.since[name]))
    .map(([name, since]) => `${name} must exist from rules ${since}`);
  const claimed = Object.entries(today.since)
    .filter(([name, since]) => !(name in released.since) && since <= released.rules)
    .map(([name, since]) => `${name} is new, but claims the released rules ${since}`);
  return [...gone, ...moved, ...claimed];
}

/**
 * Imports a module and exposes the given unexported constants. This is needed because we can't add exports to
 * code that has already been released.
 */
async function withPrivate(file: string, constants: string) {
  const contents = `${readFileSync(file, "utf8")}\nexport { ${constants} };`;
  const { outputFiles } = await build({
    stdin: { contents, loader: "ts", resolveDir: dirname(file) },
    bundle: true,
    write: false,
    format: "esm",
  });
  return import(`data:text/javascript;base64,${Buffer.from(outputFiles[0]?.text ?? "").toString("base64")}`);
}

function matches(texts: readonly string[], pattern: RegExp): string[] {
  return texts.flatMap((text) => Array.from(text.matchAll(pattern), ([, name = ""]) => name));
}

function flagsOf(command: Command, path: string): string[] {
  const flags = command.options
    .filter(({ hidden }) => !hidden)
    .flatMap(({ short, long }) => [short ?? [], long ?? []].flat());
  const verbs = command.commands.flatMap((verb) =>
    [verb.name(), ...verb.aliases()].flatMap((name) => flagsOf(verb, `${path} ${name}`)),
  );
  return [path, ...flags.map((flag) => `${path} ${flag}`), ...verbs];
}

function methodsOf(client: object): string[] {
  return Object.entries(client).flatMap(([name, part]) =>
    typeof part === "function" ? [name] : Object.keys(part).map((method) => `${name}.${method}`),
  );
}

/** Each entry point of the package, with the values and types that its source exports. */
function exportsOf(root: string): string[] {
  const { exports } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  return Object.entries<{ default?: string }>(exports).flatMap(([path, { default: built }]) => {
    const entry = `troika${path.slice(1)}`;
    if (built === undefined) return [entry];
    const file = built.replace("dist/package/", "").replace("dist/worker/", "src/").replace(/\.js$/, ".ts");
    const text = [readFileSync(join(root, file), "utf8")];
    const listed = matches(text, /^export (?:type )?\{([^}]*)\}/gm);
    const declared = matches(text, /^export (?:async )?(?:function|class|const|interface|type) (\w+)/gm);
    const names = [
      ...matches(listed, /(\w+)\s*(?:,|$)/g),
      ...declared,
      ...matches(text, /^export (default)/gm),
    ];
    return [entry, ...names.map((name) => `${entry} ${name}`)];
  });
}
