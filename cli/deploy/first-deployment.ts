/**
 * The deployment that creates a script. It saves an operator's token in a folder beside the configuration before anything is sent, and
 * the address only when the cluster is healthy. So a folder without an address belongs to a run that a repeat can continue.
 */
import { hash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { flush } from "../../process/files/flush.ts";
import { GITIGNORE, ignoreInGit } from "../../process/files/git-ignore.ts";
import { writePrivate } from "../../process/files/private-folder.ts";
import { readText } from "../../process/files/read-json.ts";
import { commandLine } from "../../process/installation.ts";
import { Problem } from "../../process/problem.ts";
import { createClient } from "../../src/client/index.ts";
import { orProblem } from "../connection/target.ts";
import { print, shellWord } from "../terminal/output.ts";
import { randomToken, tokenEntry, writeTokens } from "../tokens/secrets-file.ts";
import { addBucket, BUCKET_ID_DIGITS, hasStore } from "./bucket.ts";
import type { DeployTarget } from "./deploy-target.ts";
import type { Layout } from "./layout.ts";
import { RunningGroup } from "./running-group.ts";

const OPERATOR = "admin";

/** A public name for the run that has this token. The script has it in `DEPLOYMENT` until the next deployment. */
const idOf = (token: string): string => hash("sha256", `deployment ${token}`).slice(0, BUCKET_ID_DIGITS);

export class FirstDeployment {
  readonly #target: DeployTarget;
  readonly #layout: Layout;
  readonly #folder: string;
  readonly #token: string;

  private constructor(target: DeployTarget, layout: Layout, folder: string, token: string) {
    this.#target = target;
    this.#layout = layout;
    this.#folder = folder;
    this.#token = token;
  }

  /** Returns undefined if the script exists, unless its last deployment is the unfinished one of this folder. */
  static of(target: DeployTarget, layout: Layout): FirstDeployment | undefined {
    const folder = join(dirname(target.path), `${target.script}-${OPERATOR}`);
    const names = existsSync(folder) ? readdirSync(folder) : [];
    const isUnfinished = names.includes("token") && !names.includes("url");
    const token = isUnfinished ? readText(join(folder, "token")).trim() : randomToken();
    if ([...layout.existing.values()].some(({ vars }) => vars.DEPLOYMENT !== idOf(token))) return undefined;
    const isOurs = isUnfinished
      ? /^[\w-]{43}$/.test(token)
      : names.every((name) => [GITIGNORE, ".token.partial"].includes(name));
    if (!isOurs)
      throw new Problem(
        `Nothing was deployed, because this account has no Worker ${target.script}, but ${folder} exists. Check that wrangler uses the right account. For a new cluster, move that folder away.`,
      );
    return new FirstDeployment(target, layout, folder, token);
  }

  /** Saves the token, and adds a bucket. Returns further arguments for wrangler. */
  async prepare(root: string, jurisdiction: string | undefined): Promise<readonly string[]> {
    const [secrets, id] = [join(this.#folder, "tokens.json"), idOf(this.#token)];
    await orProblem("Nothing was deployed", this.#save(secrets));
    print(`This is the first deployment. The operator's token is in ${this.#folder}.`);
    if (!hasStore(this.#target)) await addBucket(root, this.#target, id, jurisdiction);
    const { existing, replicas } = this.#layout;
    // The upload would replace tokens that were uploaded after an interruption.
    const haveTokens = [...existing.values()].filter((script) => script.secrets.includes("TROIKA_TOKENS"));
    return [
      "--var",
      `DEPLOYMENT:${id}`,
      ...(haveTokens.length < replicas ? ["--secrets-file", secrets] : []),
    ];
  }

  async #save(secrets: string): Promise<void> {
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
    ignoreInGit(this.#folder);
    await writePrivate(this.#folder, { token: this.#token });
    if (!existsSync(secrets)) await writeTokens(secrets, [tokenEntry(OPERATOR, "operator", this.#token)]);
    await flush(dirname(this.#folder)).catch(() => {});
  }

  /** @param addresses those that wrangler has reported. `TROIKA_URL` may name another cluster, which must not get the token. */
  async finish([url]: readonly string[]): Promise<void> {
    if (url === undefined)
      throw new Problem(
        `The Worker is deployed, but it has no address: add a route or workers_dev = true to ${this.#target.path}, and repeat the command.`,
      );
    print(`Waiting until the cluster at ${url} is healthy. A new address can take some minutes.`);
    try {
      await new RunningGroup(createClient({ url, token: this.#token })).healthy();
      await writePrivate(this.#folder, { url });
    } catch (error) {
      throw new Problem(
        `${(error as Error).message}\nThe Worker is deployed, and its token stays in ${this.#folder}. Repeat the command to continue.`,
      );
    }
    print(`The cluster is healthy. Its dashboard is at ${url}/dashboard`);
    print(`Keep a copy of ${this.#folder}, because Cloudflare has only the token's hash.`);
    print("To use the cluster, and to add a proving machine:");
    print(
      `  export TROIKA_URL=${shellWord(url)} TROIKA_TOKEN=$(cat ${shellWord(join(this.#folder, "token"))})`,
    );
    print(`  ${commandLine("token")} gpu-1 prover --out gpu-1`);
  }
}
