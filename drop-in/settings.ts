/**
 * Reads the environment variables that configure `troika/snarkjs`. We read them on every call, so that a
 * program can set them after importing the module.
 */
import { isRecipient } from "../src/client/age.ts";
import { type Client, createClient } from "../src/client/index.ts";
import { tokenFile } from "../worker-sim/pool/connection/token-file.ts";

export interface Settings {
  readonly client: Client;
  /** The public key to encrypt private inputs to. Undefined only if `TROIKA_SEAL` is `off`. */
  readonly recipient: string | undefined;
  readonly timeout_ms: number | undefined;
  /** Names or patterns from `TROIKA_CIRCUITS`, used to choose between circuits that share a key. */
  readonly preferred: readonly string[];
}

/** The longest delay that Node's timers support. */
const TIMEOUT_MS_MAX = 2 ** 31 - 1;

let connected: { readonly key: string; readonly client: Client } | undefined;

function clientOf({ TROIKA_URL: url, TROIKA_TOKEN, TROIKA_TOKEN_FILE }: NodeJS.ProcessEnv): Client {
  if (!url)
    throw new Error("TROIKA_URL isn't set. Set it to the cluster's address, such as http://localhost:8080.");
  const key = JSON.stringify([url, TROIKA_TOKEN, TROIKA_TOKEN_FILE]);
  if (connected?.key !== key) {
    const token = TROIKA_TOKEN_FILE ? tokenFile(TROIKA_TOKEN_FILE) : TROIKA_TOKEN;
    connected = { key, client: createClient({ url, ...(token && { token }) }) };
  }
  return connected.client;
}

/**
 * Validates `TROIKA_SEAL`. Errors never include its value, in case the user set it to a secret key by
 * mistake.
 */
async function recipientOf({ TROIKA_SEAL: value = "" }: NodeJS.ProcessEnv): Promise<string | undefined> {
  if (value === "off") return undefined;
  if (value !== "")
    await import("age-encryption").catch((cause: unknown) => {
      throw new Error("TROIKA_SEAL requires the age-encryption package. Run `npm install age-encryption`.", {
        cause,
      });
    });
  if (!(await isRecipient(value)))
    throw new Error(
      `Nothing was sent, because TROIKA_SEAL isn't ${value === "" ? "set" : "a valid recipient"}. To encrypt your private inputs, set it to the pools' recipient (age1…, as printed by \`troika key\`). If the cluster may read them, set it to "off".`,
    );
  return value;
}

function timeoutOf({ TROIKA_TIMEOUT_MS: text }: NodeJS.ProcessEnv): number | undefined {
  if (!text) return undefined;
  if (/^[1-9]\d*$/.test(text) && Number(text) <= TIMEOUT_MS_MAX) return Number(text);
  throw new Error(`TROIKA_TIMEOUT_MS must be a number of milliseconds from 1 to ${TIMEOUT_MS_MAX}.`);
}

export async function readSettings(env: NodeJS.ProcessEnv): Promise<Settings> {
  return {
    recipient: await recipientOf(env),
    client: clientOf(env),
    timeout_ms: timeoutOf(env),
    preferred: env.TROIKA_CIRCUITS?.match(/[^,\s]+/g) ?? [],
  };
}
