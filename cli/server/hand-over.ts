/** Hands leadership over before a host is stopped. Its replica is asked at the address for other hosts. */
import { readFileSync } from "node:fs";
import { request as requestHttp } from "node:http";
import { request as requestHttps } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { ASK_PREFIX, KEY_HEADER, SENDER_HEADER } from "../../src/protocol/remote-replica.ts";
import type { Leadership, ReplicaCalls } from "../../src/protocol/rpc.ts";
import type { HostSettings } from "../host-settings/settings.ts";

const HAND_OVER_MS = 3_000;

export interface OwnReplica {
  readonly directory: string;
  readonly settings: HostSettings;
}

/** @throws if there is no answer in time */
export async function askOwn<Path extends keyof ReplicaCalls>(
  { directory, settings }: OwnReplica,
  path: Path,
  body: ReplicaCalls[Path]["request"],
  timeout_ms: number,
): Promise<ReplicaCalls[Path]["response"]> {
  const { replica, peers, keys } = settings;
  const url = new URL(`${ASK_PREFIX}${path}`, peers[replica]);
  const headers = { [SENDER_HEADER]: replica, [KEY_HEADER]: keys[replica] };
  const options = { method: "POST", headers, signal: AbortSignal.timeout(timeout_ms) };
  const pem = (name: string) => readFileSync(join(directory, "tls", name));
  const request =
    url.protocol === "http:"
      ? requestHttp(url, options)
      : requestHttps(url, { ...options, ca: pem("ca.pem"), cert: pem("host.pem"), key: pem("host.key") });
  return new Promise((resolve, reject) => {
    request.on("error", reject);
    request.on("response", (response) => {
      text(response).then((answer) => {
        if (response.statusCode === 200) resolve(JSON.parse(answer));
        else reject(new Error(`${path} answers ${response.statusCode}: ${answer}`));
      }, reject);
    });
    request.end(JSON.stringify(body));
  });
}

/** Says whether another replica leads now. If none does, the others elect one when this replica is gone. */
export async function handOver(own: OwnReplica, say: (line: string) => void): Promise<void> {
  try {
    const observed = await askOwn(own, "/observe", { what: "leadership" }, HAND_OVER_MS);
    if (observed.type !== "answer" || !(observed.result as Leadership).leads) return;
    const changed = await askOwn(own, "/membership", { change: "transfer" }, HAND_OVER_MS);
    say(changed.type === "transferred" ? `${changed.leader} leads now` : `no other replica took over`);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    say(`${own.settings.replica} could not hand leadership over: ${reason}`);
  }
}
