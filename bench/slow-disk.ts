/**
 * Submissions to three hosts whose disks are slow: each `fsync` takes longer, by a library that is loaded into their processes.
 * Needs a C compiler.
 *
 *     npx node bench/slow-disk.ts [--ms 10] [--seconds 5]
 */
import { execFileSync } from "node:child_process";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { startHosts } from "../test/support/hosts.ts";
import { measureAt } from "../test/support/troika.ts";
import { submitNoop } from "./workloads.ts";

const { values: flags } = parseArgs({
  options: { ms: { type: "string", default: "10" }, seconds: { type: "string", default: "5" } },
});

const slowFsync = (ms: number): string => `
#define _GNU_SOURCE
#include <dlfcn.h>
#include <time.h>
static int slow(const char *name, int file) {
  int (*original)(int) = (int (*)(int)) dlsym(RTLD_NEXT, name);
  struct timespec pause = { ${Math.floor(ms / 1000)}, ${(ms % 1000) * 1_000_000} };
  nanosleep(&pause, 0);
  return original(file);
}
int fsync(int file) { return slow("fsync", file); }
int fdatasync(int file) { return slow("fdatasync", file); }
`;

const directory = await mkdtemp(join(tmpdir(), "troika-slow-disk-"));
try {
  const [source, library] = [join(directory, "slow.c"), join(directory, "slow.so")];
  await writeFile(source, slowFsync(Number(flags.ms)));
  execFileSync("cc", ["-shared", "-fPIC", "-o", library, source, "-ldl"], { stdio: "inherit" });
  process.env.LD_PRELOAD = library;
  const { hosts, group, close } = await startHosts({ variables: { BENCH: "on" } });
  const url = hosts.get(await group.leader())?.url ?? "";
  for (const connections of [1, 16]) {
    const load = { connections, seconds: Number(flags.seconds) };
    const { per_second, p50_ms, p99_ms } = await measureAt(url, submitNoop, load);
    const times = `median ${p50_ms.toFixed(1)} ms, p99 ${p99_ms.toFixed(1)} ms`;
    console.log(
      `${connections} connections, ${flags.ms} ms more for each fsync: ${per_second.toFixed(0)}/s, ${times}`,
    );
  }
  await close();
} finally {
  await rm(directory, { recursive: true, force: true });
}
