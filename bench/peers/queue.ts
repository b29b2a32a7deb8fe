/**
 * A baseline that resembles what many teams run today: a task queue in PostgreSQL behind a Node HTTP server.
 * It implements the part of Troika's API that the workloads use, so both systems receive the same requests.
 */
import { fileURLToPath } from "node:url";
import { freePort } from "../../test/support/ports.ts";
import { pg } from "./clients.ts";
import { startPostgres } from "./postgres.ts";
import { startProgram } from "./process.ts";

/**
 * Seeds the table so that the planner has realistic statistics. Plans made for an empty table would scan all
 * tasks on every request.
 */
const HISTORY = `
  INSERT INTO tasks (circuit, input, status, result, completed_at)
    SELECT 'noop', '{"data": "earlier"}', 'completed', '{"proof": {}}', now() FROM generate_series(1, 50000);
  ANALYZE tasks`;

const SERVER = fileURLToPath(new URL("queue-server.ts", import.meta.url));

export interface Queue {
  /** The URL of the HTTP server. */
  readonly url: string;
  /** The URL of the database. */
  readonly database: string;
  /**
   * The process IDs of the HTTP server and the three database servers. Each database server also has child
   * processes.
   */
  readonly pids: readonly number[];
  close(): Promise<void>;
}

export async function startQueue(): Promise<Queue> {
  const postgres = await startPostgres();
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  const args = [SERVER, "--port", String(port), "--database", postgres.url];
  const ready = async (): Promise<boolean> => (await fetch(`${url}/livez`)).ok;
  try {
    const server = await startProgram(process.execPath, args, ready);
    const { Client } = pg();
    const client = new Client(postgres.url);
    await client.connect();
    await client.query(HISTORY);
    await client.end();
    return {
      url,
      database: postgres.url,
      pids: [server.pid, ...postgres.pids],
      close: async () => {
        await server.close();
        await postgres.close();
      },
    };
  } catch (error) {
    await postgres.close();
    throw error;
  }
}
