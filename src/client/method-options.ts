/**
 * Lists the options of every method of the client, and checks each call against that list. The compiler
 * compares the list with `Client`, so a new method or option doesn't compile until it is here.
 */
import { retryPeriodMs } from "./channel.ts";
import type { Client } from "./client.ts";
import { ANY, checkOptions, DEFINED, type KnownOptions, refuseSurplus } from "./known-options.ts";
import { shallowCopy, tagOf } from "./snapshot.ts";

/** Marks a method that returns a generator, which must fail in its first step instead of rejecting. */
const YIELDS = true;

/** The number of arguments before a method's options, and the names of those options. */
type Signature<Method> = Method extends (...given: infer All) => infer Result
  ? Required<All> extends readonly [...infer Before, infer Options]
    ? readonly [
        Before["length"],
        KnownOptions<NonNullable<Options>>,
        ...(Result extends AsyncIterable<unknown> ? [typeof YIELDS] : []),
      ]
    : never
  : never;

/** The methods whose options aren't checked. The table gives the reasons. */
type Unchecked = Client["workers"]["hints" | "complete"];

type Signatures<Calls> = {
  readonly [Name in keyof Calls]: Calls[Name] extends Unchecked
    ? readonly []
    : Calls[Name] extends (...given: never) => unknown
      ? Signature<Calls[Name]>
      : Signatures<Calls[Name]>;
};

const CALL = { signal: ANY, retry_for_ms: ANY } as const;
/** Every read accepts `consistency`, as every route that reads does. */
const READ = { ...CALL, consistency: ANY } as const;
const WRITE = { ...CALL, idempotency_key: ANY } as const;
const PAGE = { ...READ, limit: ANY, cursor: ANY } as const;
const EVENTS = { ...READ, after: ANY, include: ANY } as const;
const COMMITTED = { ...READ, after: ANY, onGap: ANY } as const;
const TRANSFER = { ...CALL, onProgress: ANY, onTrouble: ANY } as const;
export const DOWNLOAD = { ...READ, ...TRANSFER } as const;
const TASK_FILTER = {
  ...PAGE,
  status: ANY,
  circuit: ANY,
  worker_id: ANY,
  // These often identify one user's tasks, so a missing value must not select everyone's.
  tag: DEFINED,
  name: DEFINED,
  file: DEFINED,
  id: ANY,
  unmatched: ANY,
  attempted: ANY,
  created_before: ANY,
  created_after: ANY,
} as const;

const SIGNATURES: Signatures<Client> = {
  tasks: {
    submitMerkle: [1, WRITE],
    submit: [2, WRITE],
    get: [1, { ...READ, wait: ANY }],
    list: [0, TASK_FILTER],
    listAll: [0, TASK_FILTER, YIELDS],
    attempts: [1, READ],
    relatives: [1, PAGE],
    pipeline: [1, READ],
    cancel: [1, CALL],
    retry: [1, CALL],
    delete: [1, CALL],
    batch: [1, WRITE],
    bulk: [1, CALL],
    erase: [1, CALL],
    finished: [1, READ],
    proof: [1, { ...READ, file: ANY }],
    calldata: [1, READ],
    wait: [1, { ...READ, timeout_ms: ANY }],
    waitMany: [1, READ, YIELDS],
  },
  files: {
    upload: [1, { ...WRITE, ...TRANSFER, sha256: ANY, keep_ms: ANY, resumable: ANY }],
    download: [2, DOWNLOAD],
    bytes: [1, DOWNLOAD],
    read: [1, { ...DOWNLOAD, offset: ANY, verify: ANY }, YIELDS],
    result: [1, READ],
    list: [0, PAGE],
    delete: [1, CALL],
    release: [1, { ...CALL, keep_ms: ANY }],
    reportDamage: [1, CALL],
  },
  workers: {
    register: [1, CALL],
    pull: [2, CALL],
    // It has no options.
    hints: [],
    heartbeat: [2, CALL],
    // An error would lose a finished proof.
    complete: [],
    fail: [2, CALL],
    release: [2, CALL],
    drain: [1, CALL],
    remove: [1, CALL],
    get: [1, READ],
    list: [0, { ...PAGE, state: ANY, circuit: ANY }],
  },
  events: {
    append: [1, WRITE],
    list: [0, { ...EVENTS, limit: ANY, wait: ANY }],
    stream: [0, EVENTS, YIELDS],
  },
  operations: {
    put: [2, { ...CALL, wait: ANY }],
    batch: [1, CALL],
    get: [1, READ],
    list: [0, { ...READ, state: ANY, after: ANY, limit: ANY }],
    export: [0, READ, YIELDS],
    committed: [0, COMMITTED, YIELDS],
    handle: [1, COMMITTED],
  },
  circuits: {
    list: [0, { ...PAGE, inputs: ANY }],
    get: [1, { ...READ, inputs: ANY }],
    put: [2, CALL],
    retire: [1, CALL],
    pause: [1, CALL],
    resume: [1, CALL],
    verify: [1, CALL],
  },
  cluster: {
    get: [0, READ],
    add: [1, CALL],
    promote: [1, CALL],
    remove: [1, CALL],
    transferLeadership: [1, CALL],
    finalize: [0, CALL],
    checkpoint: [0, CALL],
    export: [0, READ, YIELDS],
    import: [1, CALL],
  },
  tokens: { list: [0, READ], put: [2, CALL], revoke: [1, CALL] },
  service: [0, READ],
  overview: [0, READ],
  history: [0, { ...READ, step: ANY, from: ANY }],
  session: [0, READ],
  health: [1, READ],
  status: [1, READ],
  ready: [0, READ],
  metrics: [1, READ],
  fault: [2, { ...CALL, delay_ms: ANY, drop_rate: ANY }],
};

type Method = (...given: unknown[]) => unknown;
type AnySignature = readonly [number?, KnownOptions<Record<string, unknown>>?, typeof YIELDS?];

async function* failing(error: unknown): AsyncGenerator<never> {
  yield Promise.reject(error);
}

function checked(method: Method, name: string, [position = 0, known, yields]: AnySignature): Method {
  return (...given) => {
    try {
      if (known !== undefined) {
        const hasBody = tagOf(given[position - 1]) === "Object";
        checkOptions(name, given[position], known, hasBody ? ", or move it to the preceding argument" : "");
        retryPeriodMs(Object(given[position]).retry_for_ms);
        refuseSurplus(name, given.slice(position + 1));
        if (given[position] === null) given[position] = undefined;
      }
      // A generator would otherwise read its options or its list of IDs only once it is iterated.
      return method(...given.map(shallowCopy));
    } catch (error) {
      return yields ? failing(error) : Promise.reject(error);
    }
  };
}

function checkedGroup(group: object, signatures: object, prefix: string): object {
  const members = Object.entries(group).map(([name, member]) => [
    name,
    typeof member === "function"
      ? checked(member, prefix + name, Object(signatures)[name])
      : checkedGroup(member, Object(signatures)[name], `${name}.`),
  ]);
  return Object.fromEntries(members);
}

/** Makes each method check its options, and work on shallow copies of its arguments. */
export function withCheckedArguments(client: Client): Client {
  return checkedGroup(client, SIGNATURES, "") as Client;
}
