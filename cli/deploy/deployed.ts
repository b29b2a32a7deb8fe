/** Asks Cloudflare what a script has now. A deployment replaces all its bindings, and the cluster's address may be unknown. */
import * as z from "zod";
import { Problem } from "../../process/problem.ts";
import { askWrangler } from "../project/wrangler.ts";

export interface Deployed {
  /** Names of the bindings to the replicas' class. */
  readonly replicas: readonly string[];
  readonly vars: Readonly<Record<string, string>>;
  /** The names of the script's secrets. */
  readonly secrets: readonly string[];
  /** The R2 bucket of the binding `FILES`. */
  readonly bucket?: string | undefined;
}

export function hasTokens({ vars, secrets }: Deployed): boolean {
  return [...Object.keys(vars), ...secrets].some((name) => name.startsWith("TROIKA_TOKENS"));
}

/** Resolves undefined if there is no such script. */
export type ReadDeployed = (script: string) => Promise<Deployed | undefined>;

const deployment = z.object({ versions: z.array(z.object({ version_id: z.string() })) });
const binding = z.object({
  type: z.string(),
  name: z.string(),
  text: z.string().nullish(),
  bucket_name: z.string().optional(),
});
const version = z.object({ resources: z.object({ bindings: z.array(binding).default([]) }) });

/** Wrangler's words, with the codes of Cloudflare's API for a script that does not exist. */
const NO_SCRIPT = /\[code: (?:10007|10090)\]|has no deployments/;

export function deployedOf(bindings: readonly z.output<typeof binding>[]): Deployed {
  const of = (...wanted: readonly string[]) => bindings.filter(({ type }) => wanted.includes(type));
  return {
    replicas: of("durable_object_namespace")
      .map(({ name }) => name)
      .filter((name) => /^REPLICA(?:_\d+)?$/.test(name)),
    vars: Object.fromEntries(of("plain_text", "json").map(({ name, text }) => [name, text ?? ""])),
    secrets: of("secret_text", "secrets_store_secret").map(({ name }) => name),
    bucket: of("r2_bucket").find(({ name }) => name === "FILES")?.bucket_name,
  };
}

/** @param flags of wrangler, which choose the configuration and the account */
export function readDeployed(root: string, flags: readonly string[]): ReadDeployed {
  async function ask(script: string, ...command: readonly string[]): Promise<unknown> {
    const stdout = await askWrangler(root, [...command, "--name", script, "--json", ...flags]);
    // Wrangler may first say that it uses a proxy.
    return JSON.parse(stdout.slice(stdout.search(/^\{/m)));
  }
  return async (script) => {
    let isFound = false;
    try {
      const { versions } = deployment.parse(await ask(script, "deployments", "status"));
      isFound = true;
      const all = await Promise.all(versions.map((one) => ask(script, "versions", "view", one.version_id)));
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
