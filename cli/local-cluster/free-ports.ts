/** Checks that the ports of a local cluster are free. */
import { Problem } from "../../process/problem.ts";
import { localhostPortState, type PortState, portStateBy } from "../system/ports.ts";
import { HOST, type Layout } from "./layout.ts";

function sentence(port: number, owner: string, state: PortState): string {
  if (state === "forbidden")
    return `Port ${port}, which ${owner} needs, requires privileges that this user doesn't have. Choose a port above 1023 with --port.`;
  return (
    `Port ${port}, which ${owner} needs, is in use by another program. Stop that program, or choose other ports with --port. ` +
    `To find the program, run \`ss -ltnp "sport = :${port}"\` or \`lsof -iTCP:${port} -sTCP:LISTEN\`.`
  );
}

/**
 * @param timeout_ms how long to wait for a port: after a launcher was killed, its programs need some time to end
 * @throws {Problem} with the first port in use
 */
export async function requireFreePorts(layout: Layout, timeout_ms: number): Promise<void> {
  const needed = [{ name: "the router", port: layout.routerPort }, ...layout.members];
  const deadline = Date.now() + timeout_ms;
  for (const { name, port } of needed) {
    const state = await portStateBy(deadline, port, HOST, localhostPortState);
    if (state !== "free") throw new Problem(sentence(port, name, state));
  }
}
