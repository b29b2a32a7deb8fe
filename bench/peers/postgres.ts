/**
 * Runs PostgreSQL (Debian's `postgresql` package) on loopback, with a primary, two standbys and fsync on. A
 * transaction is acknowledged once the primary and either standby have written it to disk, which is a
 * majority of the three.
 */
import { execFile, execFileSync } from "node:child_process";
import { existsSync, readdirSync } from "node:fs";
import { chown, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { removeOnExit } from "../../test/support/children.ts";
import { freePort } from "../../test/support/ports.ts";
import { clientsMissing, pg } from "./clients.ts";
import { type ProcessOptions, startProgram } from "./process.ts";

const VERSIONS = "/usr/lib/postgresql";
const STANDBYS = ["standby_1", "standby_2"] as const;

/**
 * Managed databases scale these two settings with available memory. We leave the other tuning settings at
 * their defaults.
 */
const SETTINGS = { shared_buffers: "1GB", max_wal_size: "4GB" };

export interface Postgres {
  /** The URL of the primary. */
  readonly url: string;
  readonly pids: readonly number[];
  close(): Promise<void>;
}

/** Returns the `bin` directory of the newest installed version. */
function programs(): string | undefined {
  const versions = existsSync(VERSIONS) ? readdirSync(VERSIONS) : [];
  const newest = versions.toSorted((a, b) => Number(b) - Number(a))[0];
  return newest === undefined ? undefined : join(VERSIONS, newest, "bin");
}

/** Returns the reason why PostgreSQL is unavailable, if any. Throws instead when `CI` is set. */
export function postgresMissing(): string | undefined {
  const why =
    programs() === undefined
      ? `There is no PostgreSQL in ${VERSIONS}: run "apt-get install postgresql".`
      : clientsMissing();
  if (why !== undefined && process.env.CI) throw new Error(why);
  return why;
}

/**
 * Returns the IDs of the package's `postgres` user if we are root, because PostgreSQL refuses to run as root.
 */
function user(): Pick<ProcessOptions, "uid" | "gid"> {
  if (process.getuid?.() !== 0) return {};
  const id = (kind: string): number => Number(execFileSync("id", [kind, "postgres"], { encoding: "utf8" }));
  return { uid: id("-u"), gid: id("-g") };
}

const run = promisify(execFile);

export async function startPostgres(): Promise<Postgres> {
  const bin = programs();
  const missing = postgresMissing();
  if (bin === undefined || missing !== undefined) throw new Error(missing);
  const directory = removeOnExit(await mkdtemp(join(tmpdir(), "troika-bench-postgres-")));
  const running: ProcessOptions = { ...user(), cwd: directory };
  if (running.uid !== undefined) await chown(directory, running.uid, running.gid ?? running.uid);
  const initdb = ["--username=postgres", "--auth=trust", "--encoding=UTF8", "--locale=C", "--no-sync"];
  await run(join(bin, "initdb"), [...initdb, "--pgdata=primary"], running);
  // Create the standbys by copying the primary's data directory before it starts.
  for (const name of STANDBYS) {
    await run("cp", ["-r", "primary", name], running);
    await run("touch", [join(name, "standby.signal")], running);
  }

  const start = async (name: string, port: number, settings: Readonly<Record<string, string>>) => {
    const all = {
      ...{ port: String(port), listen_addresses: "127.0.0.1", unix_socket_directories: "" },
      ...SETTINGS,
      ...settings,
    };
    const args = Object.entries(all).flatMap(([setting, value]) => ["-c", `${setting}=${value}`]);
    const ready = () =>
      run(join(bin, "pg_isready"), ["-h", "127.0.0.1", "-p", String(port)]).then(
        () => true,
        () => false,
      );
    // SIGQUIT stops PostgreSQL immediately, and unlike SIGKILL it doesn't leak shared memory.
    return startProgram(join(bin, "postgres"), ["-D", name, ...args], ready, running, "SIGQUIT");
  };
  const port = await freePort();
  const source = `host=127.0.0.1 port=${port} user=postgres`;
  const started = [
    await start("primary", port, { synchronous_standby_names: `ANY 1 (${STANDBYS.join(", ")})` }),
  ];
  for (const name of STANDBYS) {
    const primaryConninfo = `${source} application_name=${name}`;
    started.push(await start(name, await freePort(), { primary_conninfo: primaryConninfo }));
  }
  const url = `postgres://postgres@127.0.0.1:${port}/postgres`;
  await untilSynchronous(url);
  return {
    url,
    pids: started.map(({ pid }) => pid),
    close: async () => {
      await Promise.all(started.map((server) => server.close()));
      await rm(directory, { recursive: true, force: true });
    },
  };
}

/** Waits until both standbys are streaming and count toward the commit quorum. */
async function untilSynchronous(url: string): Promise<void> {
  const { Client } = pg();
  const client = new Client(url);
  await client.connect();
  try {
    for (;;) {
      const { rows } = await client.query(
        "SELECT 1 FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = 'quorum'",
      );
      if (rows.length === STANDBYS.length) return;
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  } finally {
    await client.end();
  }
}
