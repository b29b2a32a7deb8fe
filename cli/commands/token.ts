/** `token`: creates, lists, rotates and revokes bearer tokens. A token is printed once, and the secrets file gets only its hash. */
import { existsSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { Argument, type Command, Option } from "commander";
import { commandLine } from "../../process/installation.ts";
import { Problem, UsageProblem } from "../../process/problem.ts";
import {
  CIRCUIT_PATTERN,
  LIMITED_ROLES,
  PATTERNS_MAX,
  ROLES,
  type Role,
  roleOf,
  TOKEN_NAME,
  type TokenEntry,
} from "../../src/config/tokens.ts";
import { DAY_MS } from "../../src/config/variables.ts";
import { required } from "../connection/flags.ts";
import { CONFIGURATION, isConfigured } from "../project/wrangler.ts";
import { ROOT } from "../system/directories.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { print, printJson, protectOutput, shellWord, table } from "../terminal/output.ts";
import {
  randomToken,
  readTokens,
  tokenEntry,
  withTokensLocked,
  writeTokens,
} from "../tokens/secrets-file.ts";
import { writeTokenFolder } from "../tokens/token-out.ts";

export interface TokenOptions {
  readonly name: string;
  /** A token that is rotated keeps its role by default. */
  readonly role: Role | undefined;
  /** A token that is rotated keeps its limit by default. */
  readonly circuits?: readonly string[];
  readonly file: string;
  readonly json: boolean;
  readonly rotate?: boolean;
  /** Milliseconds for which the old token stays valid. */
  readonly overlap?: number;
  /** The token goes into this folder, and is not printed. */
  readonly out?: string;
  readonly url?: string;
}

const UNITS_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000, d: DAY_MS };

function duration(text: string): number {
  const [, amount, unit = ""] = /^(\d{1,5})([smhd])$/.exec(text === "0" ? "0s" : text) ?? [];
  if (amount === undefined)
    throw new UsageProblem(`--overlap is "${text}", but it must be like 90s, 30m, 12h or 7d.`);
  return Number(amount) * (UNITS_MS[unit] ?? 0);
}

/** The option can be repeated. */
function patterns(text: string, earlier: readonly string[] = []): readonly string[] {
  const all = new Set([...earlier, ...text.split(",").map((pattern) => pattern.trim())]);
  const wrong = [...all].find((pattern) => !CIRCUIT_PATTERN.test(pattern));
  if (wrong !== undefined)
    throw new UsageProblem(
      `--circuits has ${JSON.stringify(wrong)}, but it takes names of circuits, in which * stands for any text.`,
    );
  if (all.size > PATTERNS_MAX)
    throw new UsageProblem(
      `--circuits has ${all.size} names, and ${PATTERNS_MAX} are allowed: use * to cover several.`,
    );
  return [...all];
}

const outlasts = ({ expires }: TokenEntry, time: number): boolean =>
  expires === undefined || Date.parse(expires) > time;

/** Says how to give the file to the cluster: each host has a copy of its own, and Cloudflare has secrets. */
function stepsFor(file: string): string {
  if (existsSync(join(dirname(file), "host.json")))
    return "This host follows its file within two seconds. If there are other hosts, copy the file to them too; none needs a restart.";
  // Without --config, wrangler may choose the configuration of another Worker.
  const project = [resolve(dirname(file)), ROOT].find(isConfigured);
  const quoted = shellWord(file);
  const cloudflare = [
    `On Cloudflare${project ? "" : ", in the folder from which you deploy"} (add --env or --name if you deploy with one):`,
    `  npx wrangler secret bulk ${project ? quoted : shellWord(resolve(file))} --config ${shellWord(join(project ?? "", CONFIGURATION))}`,
  ];
  const hosts = [
    "On hosts of your own, without a restart:",
    `  1. ${commandLine("hosts init")} hosts --variables ${quoted}    (hosts: the directory of the first call)`,
    "  2. Copy each hosts/NAME/variables.json to the directory of its host, such as /var/lib/troika.",
    "  Each host follows its file within two seconds, and logs that its tokens have changed.",
  ];
  const isForHosts = project === undefined || basename(file) === "variables.json";
  return (isForHosts ? [...hosts, ...cloudflare] : [...cloudflare, ...hosts]).join("\n");
}

export function makeToken(options: TokenOptions): Promise<void> {
  return withTokensLocked(options.file, () => addToken(options));
}

async function addToken({
  name,
  role: given,
  circuits: asked,
  file,
  json,
  rotate = false,
  overlap = DAY_MS,
  out,
  url,
}: TokenOptions): Promise<void> {
  if (!TOKEN_NAME.test(name))
    throw new Problem(
      `The name is "${name}", but it must be 1 to 64 letters, digits, dots, dashes or underscores.`,
    );
  const entries = await asOwnerOf(file, () => readTokens(file));
  const old = entries.findLast((entry) => entry.name === name);
  if (rotate && old === undefined) throw new Problem(`${file} has no token ${name}.`);
  if (!rotate && old !== undefined)
    throw new Problem(
      `${file} already has a token ${name}: choose another name, or replace it with --rotate.`,
    );
  const role = given ?? (old && roleOf(old));
  if (role === undefined) throw new UsageProblem(`The role is missing: use one of ${ROLES.join(", ")}.`);
  const limit = asked ?? old?.circuits;
  const circuits = limit?.includes("*") ? undefined : limit;
  if (circuits !== undefined && !LIMITED_ROLES.includes(role))
    throw new UsageProblem(
      `A token with the role ${role} cannot be limited to circuits. To lift a limit, add --circuits '*'.`,
    );

  const now = Date.now();
  const expires = new Date(now + overlap).toISOString();
  const kept = entries
    .map((entry) => (entry.name === name && outlasts(entry, now + overlap) ? { ...entry, expires } : entry))
    .filter((entry) => outlasts(entry, now));
  const token = randomToken();
  const activate = () =>
    asOwnerOf(file, () => writeTokens(file, [...kept, tokenEntry(name, role, token, circuits)]));
  if (out === undefined) {
    await activate();
    protectOutput();
  } else await writeTokenFolder({ file, out, url }, token, activate);
  if (json)
    printJson({
      name,
      role,
      circuits,
      ...(out === undefined ? { token } : { out }),
      file,
      ...(rotate && { old_expires: expires }),
    });
  else if (out !== undefined) {
    print(`${out} has the cluster's address and the token of ${name} (${role}).`);
    if (role === "prover")
      print(
        `Copy it to the proving machine, and run there: sudo troika-pool --install ${shellWord(basename(out))}`,
      );
    if (!rotate) console.error(stepsFor(file));
  } else {
    print(token);
    console.error(
      `This is the token of ${name} (${role}${circuits ? `, limited to ${circuits.join(", ")}` : ""}). Save it now: it is not shown again, and ${file} has only its hash.`,
    );
  }
  if (rotate)
    console.error(
      `The old token works until the cluster gets this file${overlap === 0 ? "" : `, and then until ${expires}`}. Give the file to the cluster first, then the new token to its users.\n${stepsFor(file)}`,
    );
}

async function revokeToken({ name, file, json }: TokenOptions): Promise<void> {
  const entries = await asOwnerOf(file, () => readTokens(file));
  const kept = entries.filter((entry) => entry.name !== name);
  if (kept.length === entries.length) throw new Problem(`${file} has no token ${name}.`);
  if (kept.length === 0) throw new Problem(`${name} is the last token in ${file}: create another one first.`);
  await asOwnerOf(file, () => writeTokens(file, kept));
  if (json) printJson({ name, revoked: true, file });
  else print(`${name} is removed from ${file}. It works until the cluster gets this file.`);
  console.error(stepsFor(file));
}

async function listTokens({ file, json }: Pick<TokenOptions, "file" | "json">): Promise<void> {
  const entries = await asOwnerOf(file, () => readTokens(file));
  if (entries.length === 0) throw new Problem(`${file} has no tokens, or this user cannot read it.`);
  const tokens = entries
    .filter((entry) => outlasts(entry, Date.now()))
    .map((entry) => ({
      name: entry.name,
      role: roleOf(entry),
      circuits: entry.circuits,
      expires: entry.expires,
    }));
  const rows = tokens.map(({ name, role, circuits, expires }) => [
    name,
    role,
    circuits?.join(",") ?? "*",
    expires ?? "never",
  ]);
  if (json) printJson({ tokens });
  else console.log(table([["NAME", "ROLE", "CIRCUITS", "EXPIRES"], ...rows]));
}

export function tokenCommand(command: Command): void {
  command
    .argument("[name]", "who uses the token")
    .addArgument(new Argument("[role]", "what a new token may do").choices(ROLES))
    .requiredOption("--file <file>", "the secrets file (required)")
    .option(
      "--circuits <names>",
      "limit the token to these circuits, like 'range-*,merkle'; '*' lifts a limit",
      patterns,
    )
    .option("--rotate", "replace the token; the new one owns what the old one owned")
    .option(
      "--overlap <time>",
      "with --rotate: how long the old token still works, like 30m or 7d (default: 24h)",
      duration,
    )
    .addOption(new Option("--revoke", "remove all tokens of this name").conflicts(["rotate", "out"]))
    .option(
      "--out <folder>",
      "write the files url, token and ca.pem for another machine into this new folder",
    )
    .option(
      "--url <url>",
      "with --out: the cluster's addresses (default: those of the file's host, else TROIKA_URL)",
    )
    .addOption(
      new Option("--list", "show the names and roles of the tokens").conflicts([
        "rotate",
        "revoke",
        "out",
        "circuits",
      ]),
    )
    .option("--json", "print JSON")
    .action(
      (
        name: string | undefined,
        role: Role | undefined,
        flags: Omit<TokenOptions, "name" | "role"> & { readonly revoke: boolean; readonly list: boolean },
      ) => {
        if (flags.overlap !== undefined && !flags.rotate)
          throw new UsageProblem("--overlap works only with --rotate.");
        if (flags.url !== undefined && flags.out === undefined)
          throw new UsageProblem("--url works only with --out.");
        if (flags.list && name !== undefined) throw new UsageProblem("--list takes no name.");
        if (flags.list) return listTokens(flags);
        const options = { ...flags, name: required(name, "name"), role };
        return flags.revoke ? withTokensLocked(flags.file, () => revokeToken(options)) : makeToken(options);
      },
    );
}
