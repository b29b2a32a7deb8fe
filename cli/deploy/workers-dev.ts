/**
 * Preserves the state of a Worker's workers.dev address. Unless `workers_dev` is set, wrangler turns that
 * address off when there is a route, which disconnects every pool and client. Without a route it turns the
 * address on, which may bypass Access and firewall rules.
 */
import * as z from "zod";
import { Problem } from "../../process/problem.ts";
import { execWrangler } from "../project/wrangler.ts";
import { print } from "../terminal/output.ts";
import type { DeployTarget } from "./deploy-target.ts";

const API = "https://api.cloudflare.com/client/v4";
const TIMEOUT_MS = 30_000;

const credentials = z.union([
  z.object({ token: z.string() }),
  z.object({ key: z.string(), email: z.string() }),
]);
const soleAccount = z.object({ accounts: z.tuple([z.object({ id: z.string() })]) });
const subdomain = z.object({ result: z.object({ enabled: z.boolean() }) });

function hasRoutes({ config, args }: DeployTarget): boolean {
  const routes = config.routes ?? (config.route ? [config.route] : []);
  return routes.length > 0 || args.some((arg) => /^--(?:route|domain)s?(?:=|$)/.test(arg));
}

/**
 * Checks whether the workers.dev address is enabled. No wrangler command reports this, so we call the API
 * with wrangler's credentials.
 */
async function isWorkersDevEnabled(
  root: string,
  { api, config, account, script }: DeployTarget,
): Promise<boolean> {
  async function queryWrangler<Value>(
    schema: z.ZodType<Value>,
    what: string,
    ...args: readonly string[]
  ): Promise<Value> {
    const stdout = await execWrangler(root, [...args, "--json", ...account]);
    try {
      return schema.parse(JSON.parse(stdout.slice(stdout.search(/^\{/m))));
    } catch {
      // Discard the parse error, which could quote the credentials.
      throw new Error(`wrangler did not report ${what}`);
    }
  }
  const id =
    config.account_id ||
    api.CLOUDFLARE_ACCOUNT_ID ||
    (await queryWrangler(soleAccount, "exactly one account, and account_id is not set", "whoami")).accounts[0]
      .id;
  const token = api.CLOUDFLARE_API_TOKEN;
  const login = token ? { token } : await queryWrangler(credentials, "its credentials", "auth", "token");
  const url = `${api.CLOUDFLARE_API_BASE_URL || API}/accounts/${id}/workers/scripts/${script}/subdomain`;
  const response = await fetch(url, {
    headers:
      "token" in login
        ? { authorization: `Bearer ${login.token}` }
        : { "x-auth-key": login.key, "x-auth-email": login.email },
    redirect: "error",
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  const { data } = subdomain.safeParse(await response.json().catch(() => undefined));
  if (!response.ok || data === undefined) throw new Error(`the API responded with status ${response.status}`);
  return data.result.enabled;
}

/**
 * Returns the `workers_dev` value needed to keep an existing Worker's workers.dev address on or off, or
 * undefined if no override is needed.
 * @throws {Problem} If we can't determine whether the address is enabled.
 */
export async function workersDevToKeep(root: string, target: DeployTarget): Promise<boolean | undefined> {
  const { config, path, script } = target;
  if (config.workers_dev !== undefined) return undefined;
  const byDefault = !hasRoutes(target);
  const isOn = await isWorkersDevEnabled(root, target).catch((error: Error) => {
    throw new Problem(
      `Deploying would turn the workers.dev address of ${script} ${byDefault ? "on" : "off"}, and Troika could not check its current state (${error.message.trim()}). Set workers_dev to true or false in ${path}. Nothing was deployed.`,
    );
  });
  if (isOn === byDefault) return undefined;
  print(
    isOn
      ? `The workers.dev address stays on, because pools and clients may still use it. To turn it off, set workers_dev = false in ${path}.`
      : `The workers.dev address stays off. To turn it on, set workers_dev = true in ${path}.`,
  );
  return isOn;
}
