/**
 * Reads a script's current bindings from Cloudflare, since a deployment replaces all of them. We can't ask
 * the cluster, whose address may be unknown.
 */
import * as z from "zod";
import { Problem } from "../../process/problem.ts";
import { execWrangler } from "../project/wrangler.ts";

export interface Deployed {
  /** The names of the Durable Object bindings for replicas. */
  readonly replicas: readonly string[];
  readonly vars: Readonly<Record<string, string>>;
  /** The names of the script's secrets. */
  readonly secrets: readonly string[];
  /** The R2 bucket bound as `FILES`. */
  readonly bucket?: string | undefined;
  /** The Queue bound as `FINISHED`. */
  readonly queue?: string | undefined;
}

export function hasTokens({ vars, secrets }: Deployed): boolean {
  return [...Object.keys(vars), ...secrets].some((name) => name.startsWith("TROIKA_TOKENS"));
}

/** Looks up a deployed script. Resolves to undefined if it doesn't exist. */
export type ReadDeployed = (script: string) => Promise<Deployed | undefined>;

const deployment = z.object({ versions: z.array(z.object({ version_id: z.string() })) });
const binding = z.object({
  type: z.string(),
  name: z.string(),
  text: z.string().nullish(),
  /** The value of a variable that isn't a string, such as an unquoted number. */
  json: z.unknown().optional(),
  bucket_name: z.string().optional(),
  queue_name: z.string().optional(),
});
const version = z.object({ resources: z.object({ bindings: z.array(binding).default([]) }) });

/** Matches the wrangler message and Cloudflare API codes for a script that doesn't exist. */
const NO_SCRIPT = /\[code: (?:10007|10090)\]|has no deployments/;

export function deployedOf(bindings: readonly z.output<typeof binding>[]): Deployed {
  const of = (...wanted: readonly string[]) => bindings.filter(({ type }) => wanted.includes(type));
  return {
    replicas: of("durable_object_namespace")
      .map(({ name }) => name)
      .filter((name) => /^REPLICA(?:_\d+)?$/.test(name)),
    vars: Object.fromEntries(
      of("plain_text", "json").map(({ name, text, json }) => [name, text ?? String(json ?? "")]),
    ),
    secrets: of("secret_text", "secrets_store_secret").map(({ name }) => name),
    bucket: of("r2_bucket").find(({ name }) => name === "FILES")?.bucket_name,
    queue: of("queue").find(({ name }) => name === "FINISHED")?.queue_name,
  };
}

/**
 * Returns a function that looks up scripts through wrangler.
 * @param flags Wrangler flags that select the configuration and account.
 */
export function readDeployed(root: string, flags: readonly string[]): ReadDeployed {
  async function queryWrangler(script: string, ...command: readonly string[]): Promise<unknown> {
    const stdout = await execWrangler(root, [...command, "--name", script, "--json", ...flags]);
    // Skip anything before the JSON, such as wrangler's notice about using a proxy.
    return JSON.parse(stdout.slice(stdout.search(/^\{/m)));
  }
  return async (script) => {
    let isFound = false;
    try {
      const { versions } = deployment.parse(await queryWrangler(script, "deployments", "status"));
      isFound = true;
      const all = await Promise.all(
        versions.map((one) => queryWrangler(script, "versions", "view", one.version_id)),
      );
      return deployedOf(all.flatMap((one) => version.parse(one).resources.bindings));
    } catch (error) {
      const { stderr, message } = error as Error & { readonly stderr?: string };
      if (!isFound && NO_SCRIPT.test(stderr ?? "")) return undefined;
      throw new Problem(
        `wrangler could not read the bindings of the script ${script}:\n${stderr?.trim() || message}\nNothing was deployed.`,
      );
    }
  };
}
