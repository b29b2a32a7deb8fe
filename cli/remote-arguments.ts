/** Parses the arguments of commands that work with any cluster. */
import type { ParseArgsOptionsConfig } from "node:util";
import { addresses } from "../process/addresses.ts";
import { UsageProblem } from "../process/problem.ts";
import { taskStatuses } from "../src/api/constants.ts";
import type { CircuitsOptions } from "./commands/circuits.ts";
import type { ListInvocation } from "./commands/lists.ts";
import type { SmokeOptions } from "./commands/smoke.ts";
import type { SubmitOptions, WatchOptions } from "./commands/submit.ts";
import type { Target } from "./commands/target.ts";
import { CHOICE_OPTIONS, choice, parsed, required, wholeNumber } from "./flags.ts";

const REMOTE_COMMANDS = [
  "status",
  "circuits",
  "submit",
  "watch",
  "tasks",
  "workers",
  "cluster",
  "events",
  "smoke",
] as const;
type RemoteCommand = (typeof REMOTE_COMMANDS)[number];

export type RemoteInvocation =
  | ({ readonly type: "status"; readonly json: boolean } & Target)
  | ({ readonly type: "circuits" } & CircuitsOptions)
  | ({ readonly type: "submit" } & SubmitOptions)
  | ({ readonly type: "watch" } & WatchOptions)
  | ListInvocation
  | ({ readonly type: "smoke" } & SmokeOptions);

export const REMOTE_USAGE = `  npm run troika -- status                   show replicas and workers
  npm run troika -- submit CIRCUIT INPUT     submit a task and wait for its proof; INPUT is JSON, @file or -
      --no-wait                              do not wait for the proof
      --timeout N                            maximum seconds to wait, 120 by default
  npm run troika -- circuits                 show the available circuits
  npm run troika -- circuits add NAME --key verification_key.json --wasm URL|FILE --zkey URL|FILE
                                             register a circom circuit
      --sym FILE                             names of the signals; by default NAME.sym near NAME.wasm or the key
      --unchecked                            without names: a prover may choose all public signals
      --context SIGNAL                       the public input that ties a proof to its task
      --setup TEXT                           who generated the keys, and how
  npm run troika -- circuits add NAME @FILE  register any circuit or program; FILE has its definition in JSON
  npm run troika -- circuits remove NAME     accept no new tasks for a circuit; its name can never be used again
  npm run troika -- watch TASK_ID            wait for the proof of a task
  npm run troika -- tasks [TASK_ID]          show the newest tasks, or one task with its attempts
      --status S --circuit C --worker W --limit N
  npm run troika -- workers [WORKER_ID]      show workers
  npm run troika -- cluster                  show the health of the cluster and of each replica
  npm run troika -- events [--after N] [-f]  show Critical events, one per line; -f waits for new ones
      --system                               with -f: also show events about the system
  npm run smoke -- URL [--no-proof]          test a deployment step by step
      --url URL                              address of the cluster, or set TROIKA_URL; set TROIKA_TOKEN to the token
      --json                                 print JSON; for all commands except logs and pool`;

const TARGET_OPTIONS = {
  ...CHOICE_OPTIONS,
  url: { type: "string" },
  json: { type: "boolean" },
} as const satisfies ParseArgsOptionsConfig;

const WAIT_OPTIONS = {
  ...TARGET_OPTIONS,
  timeout: { type: "string" },
} as const satisfies ParseArgsOptionsConfig;

const TIMEOUT_S = 120;
const TIMEOUT_S_MAX = 86_400;
const LIMIT = 20;
const LIMIT_MAX = 500;

export function isRemoteCommand(command: string): command is RemoteCommand {
  return (REMOTE_COMMANDS as readonly string[]).includes(command);
}

function target(values: {
  readonly replicas?: string;
  readonly state?: string;
  readonly url?: string;
}): Target {
  if (values.url !== undefined) addresses("--url", values.url);
  return { ...choice(values), url: values.url };
}

function timeoutMs(text: string | undefined): number {
  return wholeNumber("timeout", text, 1, TIMEOUT_S_MAX, TIMEOUT_S) * 1_000;
}

function circuitsOptions(args: readonly string[]): CircuitsOptions {
  const options = {
    ...TARGET_OPTIONS,
    key: { type: "string" },
    wasm: { type: "string" },
    zkey: { type: "string" },
    setup: { type: "string" },
    context: { type: "string" },
    sym: { type: "string" },
    unchecked: { type: "boolean" },
  } as const;
  const { values, positionals } = parsed(args, options, 3);
  const [action, name, definition] = positionals;
  const common = { json: values.json ?? false, ...target(values) };
  if (action === undefined) return { action: "list", ...common };
  if (action !== "add" && action !== "remove")
    throw new UsageProblem(
      `"circuits ${action}" does not exist: use circuits, circuits add or circuits remove.`,
    );
  const named = { name: required(name, "name of the circuit"), ...common };
  if (definition !== undefined) {
    if (action === "add" && definition.startsWith("@"))
      return { action: "define", ...named, file: definition.slice(1) };
    throw new UsageProblem(`There is an unexpected argument "${definition}".`);
  }
  if (action === "remove") return { action, ...named };
  return {
    action,
    ...named,
    key: required(values.key, "flag --key with the verifying key"),
    wasm: required(values.wasm, "flag --wasm with the URL or file of the witness calculator"),
    zkey: required(values.zkey, "flag --zkey with the URL or file of the proving key"),
    setup: values.setup,
    context: values.context,
    sym: values.sym,
    unchecked: values.unchecked ?? false,
  };
}

/** @throws {UsageProblem} */
export function remoteInvocation(type: RemoteCommand, args: readonly string[]): RemoteInvocation {
  switch (type) {
    case "circuits":
      return { type, ...circuitsOptions(args) };
    case "submit": {
      const options = { ...WAIT_OPTIONS, wait: { type: "boolean" } } as const;
      const { values, positionals } = parsed(args, options, 2);
      return {
        type,
        circuit: required(positionals[0], "name of the circuit"),
        input: required(positionals[1], "input of the task (JSON, @file, or - for standard input)"),
        wait: values.wait ?? true,
        json: values.json ?? false,
        timeout_ms: timeoutMs(values.timeout),
        ...target(values),
      };
    }
    case "watch": {
      const { values, positionals } = parsed(args, WAIT_OPTIONS, 1);
      return {
        type,
        task_id: required(positionals[0], "id of the task"),
        json: values.json ?? false,
        timeout_ms: timeoutMs(values.timeout),
        ...target(values),
      };
    }
    case "tasks": {
      const options = {
        ...TARGET_OPTIONS,
        status: { type: "string" },
        circuit: { type: "string" },
        worker: { type: "string" },
        limit: { type: "string" },
      } as const;
      const { values, positionals } = parsed(args, options, 1);
      const { status, circuit, worker } = values;
      if (status !== undefined && !(taskStatuses as readonly string[]).includes(status)) {
        throw new UsageProblem(`--status is "${status}", but it must be one of ${taskStatuses.join(", ")}.`);
      }
      return {
        type,
        task_id: positionals[0],
        filter: {
          limit: wholeNumber("limit", values.limit, 1, LIMIT_MAX, LIMIT),
          ...(status === undefined ? {} : { status }),
          ...(circuit === undefined ? {} : { circuit }),
          ...(worker === undefined ? {} : { worker_id: worker }),
        },
        json: values.json ?? false,
        ...target(values),
      };
    }
    case "workers": {
      const { values, positionals } = parsed(args, TARGET_OPTIONS, 1);
      return { type, worker_id: positionals[0], json: values.json ?? false, ...target(values) };
    }
    case "status":
    case "cluster": {
      const { values } = parsed(args, TARGET_OPTIONS, 0);
      return { type, json: values.json ?? false, ...target(values) };
    }
    case "events": {
      const options = {
        ...TARGET_OPTIONS,
        after: { type: "string" },
        follow: { type: "boolean", short: "f" },
        system: { type: "boolean" },
      } as const;
      const { values } = parsed(args, options, 0);
      const { follow = false, system = false } = values;
      if (system && !follow)
        throw new UsageProblem(
          "--system works only with -f: the list without -f has no events about the system.",
        );
      const after = wholeNumber("after", values.after, 0, Number.MAX_SAFE_INTEGER, 0);
      return { type, after, follow, system, json: values.json ?? false, ...target(values) };
    }
    case "smoke": {
      const options = {
        json: { type: "boolean" },
        proof: { type: "boolean" },
        timeout: { type: "string" },
      } as const;
      const { values, positionals } = parsed(args, options, 1);
      return {
        type,
        urls: addresses("The address", required(positionals[0], "address of the deployment")),
        proof: values.proof ?? true,
        json: values.json ?? false,
        timeout_ms: timeoutMs(values.timeout),
      };
    }
  }
}
