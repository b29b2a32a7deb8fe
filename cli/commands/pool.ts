import type { Command } from "commander";

export function poolCommand(command: Command): void {
  command.description("start a worker pool for the cluster at TROIKA_URL").action(async () => {
    const { runPool } = await import("../../worker-sim/pool/run.ts");
    await runPool(process.env);
  });
}
