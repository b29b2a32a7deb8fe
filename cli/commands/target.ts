/** The coordinator that a command uses: `--url`, `TROIKA_URL`, or else the running local cluster. */

import { addresses } from "../../process/addresses.ts";
import { Problem } from "../../process/problem.ts";
import { type Client, ClientError, createClient } from "../../src/client/index.ts";
import { stateRootOf } from "../directories.ts";
import type { ClusterChoice } from "../flags.ts";
import { requireRunning } from "./running.ts";

export interface Target extends ClusterChoice {
  readonly url: string | undefined;
}

/** The addresses, separated by commas. Undefined for the running local cluster. */
export function urlOf({ url }: Target): string | undefined {
  if (url !== undefined) return url;
  const { TROIKA_URL } = process.env;
  return TROIKA_URL ? addresses("TROIKA_URL", TROIKA_URL).join(",") : undefined;
}

/** The token comes only from the environment, because arguments are visible in the process list. */
export function clientFor(
  target: Target,
  stateRoot: string = stateRootOf(target),
  retry_for_ms?: number,
): Client {
  const url = urlOf(target) ?? requireRunning(stateRoot, target.replicas).router_url;
  const token = process.env.TROIKA_TOKEN;
  return createClient({
    url,
    ...(token === undefined || token === "" ? {} : { token }),
    ...(retry_for_ms === undefined ? {} : { retry_for_ms }),
  });
}

/** Turns an error of the client into the error message of a command. */
export async function orProblem<Result>(what: string, call: Promise<Result>): Promise<Result> {
  try {
    return await call;
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    const id = error.request_id === undefined ? "" : `, request ${error.request_id}`;
    throw new Problem(`${what}: ${error.message} (${error.code}${id}).`);
  }
}
