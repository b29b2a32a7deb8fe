/**
 * `pool --install`: installs the pool as a service, under a user that has no access to a host's directory.
 */

import { randomBytes } from "node:crypto";
import { chmodSync, existsSync, mkdirSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseEnv } from "node:util";
import { readText } from "../../process/files/read-json.ts";
import { writePrivate } from "../../process/files/write-private.ts";
import { Problem } from "../../process/problem.ts";
import { shellWord } from "../../src/util/shell.ts";
import { readPoolConfiguration } from "../../worker-sim/pool/configuration.ts";
import { asOwnerOf, requireProtected } from "../system/ownership.ts";
import { pathsIn } from "../system/paths.ts";
import { poolUnit } from "../system/units.ts";
import { print, warn } from "../terminal/output.ts";
import {
  type Credentials,
  credentialFiles,
  credentialVariables,
  readCredentials,
} from "../tokens/credentials.ts";
import { ensureUser, type Machine, perform, provideNode } from "./machine.ts";
import { configuredCAs } from "./service-cas.ts";
import { acceptedSession } from "./session.ts";
import { restart, troikaCommand, writeUnit } from "./systemd.ts";

type Variables = Readonly<Record<string, string>>;

const USER = "troika-pool";
const UNIT = "troika-pool.service";
/** The pool's state directory. systemd makes the service's user its owner on every start. */
const STATE = "/var/lib/troika-pool/";
const START_MS = 120_000;
const REGISTRATION_MS = 5_000;
/** How long a pool may take to probe the cluster's addresses after connecting. */
const PROBES_MS = 20_000;
/** Maps each path setting to the `test` flag for the access that the pool needs. */
const ACCESS: Variables = {
  PROVERS_FILE: "-r",
  TROIKA_IDENTITY_FILE: "-r",
  RAPIDSNARK: "-x",
  ARTIFACTS_DIR: "-w",
  SPOOL_DIR: "-w",
};
const PROXY = /^(https?_proxy|no_proxy|node_use_env_proxy)$/i;

/**
 * Sets variables in the text of an `EnvironmentFile`, and removes those that are undefined. Unchanged lines
 * stay where they are.
 */
function withVariables(text: string, variables: NodeJS.Dict<string>): string {
  const wanted = Object.entries(variables).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}="${value.replaceAll(/["\\$`]/g, "\\$&")}"`,
  );
  const isReplaced = (line: string): boolean =>
    Object.hasOwn(variables, line.replace(/=.*/, "").trim()) && !wanted.includes(line);
  const kept = text.split(/\r?\n/).filter((line) => line !== "" && !isReplaced(line));
  const added = wanted.filter((line) => !kept.includes(line));
  return `${[...kept, ...added.sort()].join("\n")}\n`;
}

/** Checks that the token is allowed to run a pool, and returns its name. */
async function requireProver(credentials: Credentials, serviceCAs: readonly string[]): Promise<string> {
  const session = await acceptedSession(credentials, serviceCAs);
  if (session.role === undefined) return "pool";
  if (session.role === "prover" || session.role === "operator") return session.token;
  throw new Problem(
    `The token ${session.token} has the role ${session.role}, but a pool needs the role prover. Create such a token with \`troika token NAME prover --out DIR\`.`,
  );
}

async function requireAccess({ run }: Machine, variables: NodeJS.Dict<string>): Promise<void> {
  for (const [name, access] of Object.entries(ACCESS)) {
    const path = variables[name];
    if (!path || `${path}/`.startsWith(STATE)) continue;
    await run("runuser", "-u", USER, "--", "test", access, path).catch(() => {
      const remedy =
        access === "-w"
          ? `Create it with \`sudo install -d -m 700 -o ${USER} ${shellWord(path)}\``
          : "Move it to a directory such as /opt/provers, and let that user read it";
      throw new Problem(`The user ${USER} has no access to ${path} (${name}). ${remedy}.`);
    });
  }
}

/**
 * Returns the pool's systemd unit. The pool gets a private /tmp, because a later `sudo npm` would run
 * compiled code from the shared one.
 */
function unitFor(machine: Machine, drainMs: number): string {
  const settings = [`EnvironmentFile=${pathsIn(machine.root).poolSettings}`, "PrivateTmp=yes"];
  const service = { user: USER, command: troikaCommand(machine, "pool"), settings };
  return poolUnit(service, drainMs > 0 ? drainMs : undefined);
}

/**
 * Restarts the pool, and waits until the cluster has accepted it. We read this invocation's log, so that we
 * don't mistake an earlier process with the same name for this one.
 *
 * A pool registers only once it has a circuit to prove, which may not exist yet or may take an hour to
 * download. A successful request for the circuit list therefore counts too.
 * @param probes Whether to also wait for the pool's address checks.
 */
async function startPool(machine: Machine, probes: boolean): Promise<void> {
  let connectedAt: number | undefined;
  const hasWaited = (ms: number): boolean => performance.now() > (connectedAt ?? Infinity) + ms;
  const has = (log: string, event: string) =>
    new RegExp(`^time=\\S+ level=info worker=\\S+ ${event} `, "m").test(log);
  const log = await restart(machine, UNIT, START_MS, async (invocation) => {
    const log = await machine.run("journalctl", "--output=cat", `_SYSTEMD_INVOCATION_ID=${invocation}`);
    if (has(log, "(connected|registered)")) connectedAt ??= performance.now();
    const isAccepted = has(log, "registered") || hasWaited(REGISTRATION_MS);
    if (isAccepted && (!probes || has(log, "checked addresses") || hasWaited(PROBES_MS))) return log;
    throw new Error("the cluster has not accepted the pool");
  });
  for (const [, line = ""] of log.matchAll(/^time=\S+ level=(?:warn|error) (.*)/gm)) warn(line);
  const [, reachable] = / checked addresses reachable=(\S+)/.exec(log) ?? [];
  if (reachable !== undefined) print(`The pool can reach the cluster at ${reachable}`);
  else if (probes) warn("the pool has not finished checking its addresses. Its log will show the result");
  if (!has(log, "registered"))
    warn(
      "the pool has no circuit to prove yet. `troika workers` lists it once one of its circuits is registered, downloaded and checked",
    );
}

/**
 * Installs or upgrades the pool's service.
 * @param given The pool's settings, keyed by environment variable. Omitted settings keep their installed
 *   values.
 */
export async function installPool(machine: Machine, directory: string, given: Variables): Promise<void> {
  const paths = pathsIn(machine.root);
  for (const path of [paths.pool, paths.poolSettings]) requireProtected(path);
  const before = existsSync(paths.poolSettings) ? readText(paths.poolSettings) : "";
  const earlier = parseEnv(before);
  const settings: NodeJS.Dict<string> = Object.fromEntries([
    ...Object.entries(process.env).filter(([name]) => PROXY.test(name)),
    ...Object.entries(given).map(([name, value]) => [name, name in ACCESS ? resolve(value) : value]),
  ]);
  const broken = Object.keys(settings).find((name) => /\p{Cc}/u.test(settings[name] ?? ""));
  if (broken !== undefined) throw new Problem(`${broken} must be one line of text.`);
  const wanted: NodeJS.Dict<string> = { ...earlier, ...settings, TROIKA_TOKEN_FILE: undefined };
  const temporary = ["SPOOL_DIR", "ARTIFACTS_DIR"].find((name) =>
    /^(\/var)?\/tmp(\/|$)/.test(wanted[name] ?? ""),
  );
  if (temporary !== undefined)
    throw new Problem(
      `${temporary} must be outside /tmp and /var/tmp, where the service's files are deleted whenever it stops.`,
    );
  const { learn_addresses } = await asOwnerOf(wanted.PROVERS_FILE ?? "/", () =>
    readPoolConfiguration(wanted),
  );
  const found = await asOwnerOf(directory, () => readCredentials(directory));
  // Passing the installed token directory means an upgrade, which must preserve addresses edited in pool.env.
  const isUpgrade = resolve(directory) === paths.pool;
  const credentials = { ...found, url: (isUpgrade ? wanted : settings).TROIKA_URL ?? found.url };
  const identity = settings.TROIKA_IDENTITY_FILE;
  const files = {
    ...credentialFiles(credentials),
    ...(identity !== undefined && { identity: await asOwnerOf(identity, () => readText(identity)) }),
  };
  // If the credentials are unchanged, let the pool test them when it starts. It may rely on learned addresses
  // that we don't know.
  const isKept = isUpgrade && Boolean(earlier.WORKER_ID) && credentials.url === earlier.TROIKA_URL;
  const authority = join(paths.pool, "ca.pem");
  const service = { unit: UNIT, directory: paths.pool, settings: earlier };
  const name = isKept
    ? (earlier.WORKER_ID ?? "")
    : await requireProver(credentials, await configuredCAs(machine, service, credentials));
  // Add a random suffix, because several machines may share a token but each needs its own worker ID.
  const WORKER_ID =
    wanted.WORKER_ID || `${name.replace(/^[\W_]+/, "pool-").slice(0, 32)}-${randomBytes(3).toString("hex")}`;
  const unit = unitFor(machine, Number(wanted.DRAIN_MS));

  async function writeSettings(): Promise<void> {
    // This check needs the pool's user, so it can't run earlier. It still precedes any change to a working
    // pool's files.
    await requireAccess(machine, { ...wanted, ...(identity && { TROIKA_IDENTITY_FILE: undefined }) });
    mkdirSync(paths.etc, { recursive: true });
    await writePrivate(paths.pool, files);
    if (credentials.authority === undefined) rmSync(authority, { force: true });
    await machine.run("chgrp", "-R", USER, paths.pool);
    for (const file of Object.keys(files)) chmodSync(join(paths.pool, file), 0o640);
    chmodSync(paths.pool, 0o750);
    const text = withVariables(before, {
      ...settings,
      WORKER_ID,
      TROIKA_TOKEN: undefined,
      ...(earlier.NODE_EXTRA_CA_CERTS === authority && { NODE_EXTRA_CA_CERTS: undefined }),
      ...(identity && { TROIKA_IDENTITY_FILE: join(paths.pool, "identity") }),
      ...credentialVariables(paths.pool),
    });
    await writePrivate(paths.etc, { "pool.env": text });
  }

  await perform(machine, [
    [`Set up the user ${USER}`, () => ensureUser(machine, USER)],
    ...provideNode(machine),
    [`Write ${paths.poolSettings} and ${paths.pool}`, writeSettings],
    [`Write ${UNIT}`, () => writeUnit(machine, UNIT, unit)],
    [
      before === "" ? "Start the pool" : "Restart the pool once its running proofs have finished",
      () => startPool(machine, learn_addresses !== false),
    ],
    ["Flush the changes to disk", () => machine.run("sync", "-f", paths.etc)],
  ]);
  print(`The cluster has accepted the pool ${WORKER_ID}. To read its log, run: journalctl -u troika-pool`);
  if (!isUpgrade) print(`Delete ${directory} and any copies of it, because it contains the token.`);
}
