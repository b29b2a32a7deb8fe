/** Checks that the ports of a local cluster are free. */
import { Problem } from "../../process/problem.ts";
import { localhostPortState, type PortState, portStateBy } from "../system/ports.ts";
import { HOST, type Layout } from "./layout.ts";

function portErrorMessage(port: number, owner: string, state: PortState): string {
  if (state === "forbidden")
    return `Port ${port}, which ${owner} needs, requires privileges that this user doesn't have. Choose a port above 1023 with --port.`;
  return (
    `Port ${port}, which ${owner} needs, is in use by another program. Stop that program, or choose other ports with --port. ` +
    `To find the program, run \`ss -ltnp "sport = :${port}"\` or \`lsof -iTCP:${port} -sTCP:LISTEN\`.`
  );
}

/**
 * Checks that the router's and replicas' ports are free.
 * @param timeoutMs How long to wait for them, since a killed launcher's child processes take a while to
 *   exit.
 * @throws {Problem} For the first port that is unavailable.
 */
export async function requireFreePorts(layout: Layout, timeoutMs: number): Promise<void> {
  const needed = [{ name: "the router", port: layout.routerPort }, ...layout.members];
  const deadline = Date.now() + timeoutMs;
  for (const { name, port } of needed) {
    const state = await portStateBy(deadline, port, HOST, localhostPortState);
    if (state !== "free") throw new Problem(portErrorMessage(port, name, state));
  }
}
