/** Parses the command line. Errors show the usage and end with exit code 2. */
import { availableParallelism } from "node:os";
import type { ParseArgsOptionsConfig } from "node:util";
import { UsageProblem } from "../process/problem.ts";
import { ROLES } from "../src/config/variables.ts";
import type { TokenOptions } from "./commands/token.ts";
import {
  CHOICE_OPTIONS,
  type ClusterChoice,
  choice,
  parsed,
  replicaCount,
  required,
  wholeNumber,
} from "./flags.ts";
import type { InitOptions } from "./hosts/init.ts";
import { DEFAULT_PORT, type ReplicaCount } from "./local-cluster/layout.ts";
import {
  isRemoteCommand,
  REMOTE_USAGE,
  type RemoteInvocation,
  remoteInvocation,
} from "./remote-arguments.ts";

export const FAULT_COMMANDS = ["stop", "start", "restart"] as const;

export type Invocation =
  | { readonly type: "help" }
  | {
      readonly type: "start";
      readonly demo: boolean;
      readonly replicas: ReplicaCount;
      readonly state: string | undefined;
      readonly port: number;
      readonly https: boolean;
      readonly fresh: boolean;
      readonly pool: boolean;
      readonly apart: boolean;
      readonly threads: number;
    }
  | { readonly type: "pool" }
  | { readonly type: "serve"; readonly directory: string }
  | ({ readonly type: "hosts" } & InitOptions)
  | { readonly type: "deploy"; readonly args: readonly string[] }
  | ({ readonly type: "token" } & TokenOptions)
  | RemoteInvocation
  | (ClusterChoice & {
      readonly type: "fault";
      readonly action: (typeof FAULT_COMMANDS)[number];
      readonly replica: string;
      readonly json: boolean;
    })
  | (ClusterChoice & {
      readonly type: "logs";
      readonly name: string;
      readonly follow: boolean;
      readonly lines: number;
    });

export const USAGE = `usage:
  npm start -- [flags]                       start a cluster and a worker pool, and run a sample task
  npm run demo -- [flags]                    the same, but stop after the sample task
      --replicas 1|3|5|7                     number of replicas, 3 by default
      --fresh                                delete the stored state first
      --https                                serve HTTPS
      --apart                                run each replica in a process of its own
      --no-pool                              start no worker pool
      --threads N                            threads of the worker pool, by default one per core
      --port N                               port of the router, 8080 by default; replicas use N + 10 and up
      --state DIR                            directory of state and logs, .troika by default
  npm run troika -- stop|start|restart coordinator-2 [--json]
                                             stop, start or restart one replica
  npm run troika -- logs coordinator-2 [-f] [--lines N]
                                             show a log; also of router, wrangler and pool
${REMOTE_USAGE}
  npm run troika -- pool                     start a worker pool for the cluster at TROIKA_URL
  npm run troika -- hosts init DIR --name coordinator-1=https://10.0.0.1:9443 …
                                             write a directory for each host of a cluster on your own machines
      --variables FILE                       variables of the cluster, among them the tokens
      --public-port N                        port for clients on every host, 8443 by default
      --cluster-id ID                        name of the cluster, troika by default
  npm run troika -- serve DIR                run the replica of such a directory
  npm run deploy -- [wrangler's flags]       check the configuration and deploy to Cloudflare
      --rolling                              to a script for each replica, one after the other
      --first                                with --rolling: there is no cluster yet
  npm run troika -- token NAME ROLE --file F create a token, and store its hash in the secrets file F`;

/** The package `troika` has the commands for clusters that run elsewhere. */
export const PACKAGE_USAGE = `usage:
${REMOTE_USAGE}
  npm run troika -- pool                     start a worker pool for the cluster at TROIKA_URL
  npm run troika -- token NAME ROLE --file F create a token, and store its hash in the secrets file F`;

const START_OPTIONS = {
  replicas: { type: "string" },
  state: { type: "string" },
  fresh: { type: "boolean" },
  https: { type: "boolean" },
  pool: { type: "boolean" },
  apart: { type: "boolean" },
  threads: { type: "string" },
  port: { type: "string" },
} as const satisfies ParseArgsOptionsConfig;

const JSON_OPTIONS = {
  ...CHOICE_OPTIONS,
  json: { type: "boolean" },
} as const satisfies ParseArgsOptionsConfig;

const LOGS_OPTIONS = {
  ...CHOICE_OPTIONS,
  follow: { type: "boolean", short: "f" },
  lines: { type: "string" },
} as const satisfies ParseArgsOptionsConfig;

const PORT_MAX = 65_500;
const THREADS_MAX = 256;
const LINES_DEFAULT = 50;
const LINES_MAX = 100_000;

function startInvocation(args: readonly string[], demo: boolean): Invocation {
  const { values } = parsed(args, START_OPTIONS, 0);
  return {
    type: "start",
    demo,
    replicas: replicaCount(values.replicas) ?? 3,
    state: values.state,
    port: wholeNumber("port", values.port, 1, PORT_MAX, DEFAULT_PORT),
    https: values.https ?? false,
    fresh: values.fresh ?? false,
    pool: values.pool ?? true,
    apart: values.apart ?? false,
    threads: wholeNumber("threads", values.threads, 1, THREADS_MAX, availableParallelism()),
  };
}

function hostsInvocation(args: readonly string[]): Invocation {
  const options = {
    name: { type: "string", multiple: true },
    variables: { type: "string" },
    "public-port": { type: "string" },
    "cluster-id": { type: "string" },
    from: { type: "string" },
  } as const;
  const { values, positionals } = parsed(args, options, 2);
  if (positionals[0] !== "init") throw new UsageProblem(`The command is "hosts init".`);
  const { name: names = [], variables, "public-port": port } = values;
  const peers = names.map((text): [string, string] => {
    const [, name, url] = /^(coordinator-\d+)=(https?:\/\/[^/?#@\s]+)\/?$/.exec(text) ?? [];
    if (name !== undefined && url !== undefined && URL.canParse(url)) return [name, url];
    throw new UsageProblem(`--name is "${text}", but it must be like coordinator-1=https://10.0.0.1:9443.`);
  });
  if (new Set(peers.map(([name]) => name)).size < peers.length)
    throw new UsageProblem("A replica is named twice: give each --name once.");
  const { from } = values;
  if (from !== undefined && !(URL.canParse(from) && /^https?:\/\//.test(from)))
    throw new UsageProblem(
      `--from is "${from}", but it must be like https://troika-entrance.example.workers.dev.`,
    );
  return {
    type: "hosts",
    directory: required(positionals[1], "directory for the hosts' files"),
    cluster_id: values["cluster-id"],
    peers: Object.fromEntries(peers),
    publicPort: port === undefined ? undefined : wholeNumber("public-port", port, 1, PORT_MAX, PORT_MAX),
    variables,
    from,
  };
}

function requireName(name: string | undefined, what: string): string {
  if (name === undefined) throw new UsageProblem(`The ${what} is missing, for example coordinator-2.`);
  return name;
}

/** @throws {UsageProblem} */
export function readArguments(argv: readonly string[]): Invocation {
  const [command, ...args] = argv;
  switch (command) {
    case undefined:
      throw new UsageProblem("A command is missing.");
    case "help":
    case "--help":
    case "-h":
      return { type: "help" };
    case "demo":
      return startInvocation(args, true);
    case "start":
      // `start coordinator-2` starts a stopped replica. `start` without a name starts a cluster.
      if (!args.some((argument) => argument.startsWith("coordinator-"))) return startInvocation(args, false);
      return faultInvocation("start", args);
    case "stop":
    case "restart":
      return faultInvocation(command, args);
    case "logs": {
      const { values, positionals } = parsed(args, LOGS_OPTIONS, 1);
      const name = requireName(positionals[0], "name of the log");
      const lines = wholeNumber("lines", values.lines, 0, LINES_MAX, LINES_DEFAULT);
      return {
        type: "logs",
        name,
        follow: values.follow ?? false,
        lines,
        ...choice(values),
      };
    }
    case "pool":
      parsed(args, {}, 0);
      return { type: "pool" };
    case "serve": {
      const { positionals } = parsed(args, {}, 1);
      return { type: "serve", directory: required(positionals[0], "directory of the host") };
    }
    case "hosts":
      return hostsInvocation(args);
    case "deploy":
      return { type: "deploy", args };
    case "token": {
      const options = { file: { type: "string" }, json: { type: "boolean" } } as const;
      const { values, positionals } = parsed(args, options, 2);
      const role = ROLES.find((one) => one === positionals[1]);
      if (role === undefined) {
        throw new UsageProblem(
          `The role is ${JSON.stringify(positionals[1] ?? "")}, but it must be ${ROLES.join(", ")}.`,
        );
      }
      return {
        type: "token",
        name: required(positionals[0], "name of the token"),
        role,
        file: required(values.file, "flag --file with the secrets file"),
        json: values.json ?? false,
      };
    }
    default:
      if (isRemoteCommand(command)) return remoteInvocation(command, args);
      throw new UsageProblem(`There is no command "${command}".`);
  }
}

function faultInvocation(action: (typeof FAULT_COMMANDS)[number], args: readonly string[]): Invocation {
  const { values, positionals } = parsed(args, JSON_OPTIONS, 1);
  const replica = requireName(positionals[0], "name of the replica");
  if (!/^coordinator-\d+$/.test(replica)) {
    throw new UsageProblem(
      `"${replica}" is not the name of a replica: use coordinator-1, coordinator-2 and so on.`,
    );
  }
  return { type: "fault", action, replica, json: values.json ?? false, ...choice(values) };
}
