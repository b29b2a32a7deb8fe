/** Faults in token authentication. */
import { type Mutation, test } from "../mutation.ts";

const AUTH = "src/router/middleware/authentication.ts";
const COPY = "src/router/cluster-client/token-cache.ts";
const QUESTIONS = "src/router/cluster-client/token-refresh.ts";
const RULES = "src/state-machine/apply/tokens.ts";
const ROUTERS = "test/tokens/routers.cluster.test.ts";
const MACHINE = "test/tokens/state-machine.test.ts";

export const tokens: readonly Mutation[] = [
  {
    id: "revocation-ignored",
    fault: "a revoked token works",
    file: AUTH,
    before: "if (isValidAt(secret, now)) return",
    after: "if (isStored || isValidAt(secret, now)) return",
    killer: test(ROUTERS, "a token that was revoked while a host was off stays revoked when that host boots"),
  },
  {
    id: "variable-outranks-table",
    fault: "a revoked token still works if it is listed in TROIKA_TOKENS",
    file: AUTH,
    before: 'stored.find(({ type }) => type === "refused") ?? stored[0] ?? lookUpConfigured(hashes, entries)',
    after:
      '[lookUpConfigured(hashes, entries)].find(({ type }) => type === "valid") ?? stored[0] ?? lookUpConfigured(hashes, entries)',
    killer: test(
      ROUTERS,
      "a host without a quorum rejects a TROIKA_TOKENS entry that its own replica knows is revoked",
    ),
  },
  {
    id: "restricted-form-not-looked-up",
    fault: "a circuit-limited token from TROIKA_TOKENS can't be revoked",
    file: AUTH,
    before: "hashes.flatMap((hash) =>",
    after: "hashes.slice(0, 1).flatMap((hash) =>",
    killer: test(
      ROUTERS,
      "a limited token keeps its limit when moved from TROIKA_TOKENS into the cluster, and can then be revoked",
    ),
  },
  {
    id: "outage-gives-401",
    fault: "a new token gets 401 in an outage",
    file: AUTH,
    before: 'if (found.type === "unknown" && !isCurrent) return { ok: false, problem: UNCONFIRMED };',
    after: "",
    killer: test(ROUTERS, "an outage returns 503 instead of 401, and stale reads keep working for an hour"),
  },
  {
    id: "stale-reads-for-ever",
    fault: "a stored token can read indefinitely on a host without a quorum",
    file: AUTH,
    before: "const WITHOUT_QUORUM_MS = 3_600_000;",
    after: "const WITHOUT_QUORUM_MS = 36_000_000;",
    killer: test(ROUTERS, "an outage returns 503 instead of 401, and stale reads keep working for an hour"),
  },
  {
    id: "stored-token-posts-without-quorum",
    fault: "an unconfirmed token does more than read",
    file: AUTH,
    before: "reads || !is_stored",
    after: "true",
    killer: test(ROUTERS, "an outage returns 503 instead of 401, and stale reads keep working for an hour"),
  },
  {
    id: "unconfirmed-token-writes",
    fault: "a revoked token from TROIKA_TOKENS can write after an outage",
    file: AUTH,
    before: "(stale || this.#passed.is_confirmed)",
    after: "true",
    killer: test(ROUTERS, "a revoked TROIKA_TOKENS entry can't write right after an outage"),
  },
  {
    id: "check-holds-for-ever",
    fault: "a revoked token writes if its body arrives slowly",
    file: AUTH,
    before: "isRecent(this.#passed.at, CHECK_VALID_MS) && ",
    after: "",
    killer: test(ROUTERS, "a request whose body arrives slowly writes nothing once its token is revoked"),
  },
  {
    id: "wait-not-checked-again",
    fault: "a long poll returns data after its token has been revoked",
    file: AUTH,
    before: "hasWaited ? this.beforeCall(stale) : undefined",
    after: "undefined",
    killer: test(
      ROUTERS,
      "a long poll returns 401 even if it started before the router learned of the token's revocation",
    ),
  },
  {
    id: "silence-admits-variable",
    fault: "a revoked token reads while its replica starts",
    file: AUTH,
    before: "if (!this.#passed.is_confirmed && !this.#refresher.copy.isLoaded)",
    after: "if (false)",
    killer: test(
      ROUTERS,
      "a revoked TROIKA_TOKENS entry can't read while the host's replica is slow to start",
    ),
  },
  {
    id: "stream-outlives-token",
    fault: "the stream of a revoked token goes on",
    file: AUTH,
    before: "else stream.terminate();",
    after: "else stream.enqueue(chunk);",
    killer: test(ROUTERS, "a %s token's event stream closes within 40 s"),
  },
  {
    id: "live-stream-needs-no-quorum",
    fault: "a revoked token gets new events at a router that can make no new calls",
    file: AUTH,
    before: "await checkNow(stale)",
    after: "await checkNow(true)",
    killer: test(
      ROUTERS,
      "the live stream of the revoked token %s closes in time, even if its router can't make new calls",
    ),
  },
  {
    id: "replaced-replica-confirms-tokens",
    fault: "a replaced replica with its old disk confirms an old table",
    file: COPY,
    before: "ids.includes(seen.tokens.id)",
    after: "names.includes(seen.name)",
    killer: test(
      "test/tokens/token-cache.test.ts",
      "a replaced replica that boots from its old disk doesn't count toward the quorum",
    ),
  },
  {
    id: "copy-confirmed-too-long",
    fault: "a revoked token works for a minute",
    file: QUESTIONS,
    before: "CONFIRMED_MS = 30_000;",
    after: "CONFIRMED_MS = 300_000;",
    killer: test(ROUTERS, "a %s token's event stream closes within 40 s"),
  },
  {
    id: "unknown-tokens-load-replicas",
    fault: "every unknown token triggers a request to the replicas",
    file: QUESTIONS,
    before: "if (isRecent(copy.question.beganAt, UNKNOWN_PERIOD_MS)) await",
    after: "if (false) await",
    killer: test(
      ROUTERS,
      "unknown tokens don't wake an idle cluster, and trigger at most one refresh per second",
    ),
  },
  {
    id: "scrape-probes-twice",
    fault: "a scrape of an idle cluster costs more calls",
    file: QUESTIONS,
    before: "this.#probe = { beganAt, found };",
    after: "",
    killer: test(
      ROUTERS,
      "authenticating a metrics scrape needs no extra calls, and doesn't wake an idle cluster",
    ),
  },
  {
    id: "minority-confirms-tokens",
    fault: "a host that was off accepts a revoked token",
    file: COPY,
    before: "times[Math.floor(ids.length / 2)]",
    after: "times[0]",
    killer: test(ROUTERS, "a token that was revoked while a host was off stays revoked when that host boots"),
  },
  {
    id: "unapplied-revocation-overlooked",
    fault: "followers confirm a table although their logs have a revocation",
    file: "src/replica/status/tokens.ts",
    before: "engine.pendingTokens.lastAfter(engine.appliedIndex)",
    after: "0",
    killer: test(
      ROUTERS,
      "replicas that restart before learning that a revocation committed don't confirm the old token table",
    ),
  },
  {
    id: "old-cluster-keeps-tokens",
    fault: "a router keeps the tokens of a cluster that was replaced",
    file: COPY,
    before: "this.#isOfOtherCluster(one) && one.askedAt > this.#loadedAt",
    after: "false",
    killer: test(
      ROUTERS,
      "a running router switches to the new cluster's tokens after the cluster is recreated",
    ),
  },
  {
    id: "answers-confirm-nothing",
    fault: "a busy router makes extra calls to refresh its token cache",
    file: COPY,
    before: "this.#commitEvidence = { ...(version ?? EMPTY), name, askedAt };",
    after: "",
    killer: test(ROUTERS, "a busy router makes no extra calls to refresh its token cache"),
  },
  {
    id: "restart-forgets-token-change",
    fault:
      "a host that boots alone accepts a token from TROIKA_TOKENS that has since been moved to the cluster",
    file: "src/replica/engine.ts",
    before: "this.#options.store.keepCommitted(entry.index);",
    after: "void 0;",
    killer: test(ROUTERS, "a token that was revoked while a host was off stays revoked when that host boots"),
  },
  {
    id: "socket-outlives-token",
    fault: "the socket of a revoked token stays open",
    file: "src/replica/leader/work-notifications.ts",
    before: "if (stateMachine.tokens.index !== this.#tokenIndex)",
    after: "if (false)",
    killer: test(
      ROUTERS,
      "the leader closes a revoked or expired token's WebSocket, and doesn't let it reconnect",
    ),
  },
  {
    id: "expiry-not-proposed",
    fault: "the socket of an expired token stays open",
    file: "src/replica/leader/timed-jobs.ts",
    before: "({ tokens: { nextExpiry = NEVER } }) => nextExpiry",
    after: "() => NEVER",
    killer: test(
      ROUTERS,
      "the leader closes a revoked or expired token's WebSocket, and doesn't let it reconnect",
    ),
  },
  {
    id: "revoked-operator-has-heir",
    fault: "a revoked operator can create a new token",
    file: RULES,
    before: "return isOperator ? undefined : tokenEnded();",
    after: "return undefined;",
    killer: test(
      ROUTERS,
      "a revoked operator can't create a token through a router whose token cache is stale",
    ),
  },
  {
    id: "revoked-operator-imports-heir",
    fault: "a revoked operator can import a new token",
    file: "src/replica/rpc-handlers.ts",
    before: 'item.type === "token" && credential && { credential }',
    after: "{}",
    killer: test(ROUTERS, "an operator that is revoked during an import can't import a new token"),
  },
  {
    id: "ended-secret-revived",
    fault: "a revoked secret is reported as valid again",
    file: RULES,
    before: "if (!isValidAt(known, state.now))",
    after: "if (false)",
    killer: test(
      MACHINE,
      "a revoked or expired secret can't be reused, but its token name can get a new secret",
    ),
  },
  {
    id: "rotation-prolongs-secret",
    fault: "a second rotation prolongs the oldest secret",
    file: RULES,
    before: "Math.min(time, record.expires_at ?? time)",
    after: "time",
    killer: test(
      MACHINE,
      "a rotation keeps the token's permissions, and never extends an older secret's expiry",
    ),
  },
  {
    id: "full-table-revives-variable",
    fault: "a full table forgets that a token from TROIKA_TOKENS was revoked",
    file: RULES,
    before: " || record.origin !== undefined",
    after: "",
    killer: test(
      MACHINE,
      "a full token table evicts revoked secrets, except those from TROIKA_TOKENS, and still accepts revocations",
    ),
  },
  {
    id: "restore-undoes-revocation",
    fault: "a restore brings back a token that the new cluster has revoked",
    file: RULES,
    before: "  const known = state.tokens.get(record.sha256);\n  if (known === undefined) {",
    after: "  const known = state.tokens.get(record.sha256);\n  if (known === undefined || known.ended) {",
    killer: test(
      MACHINE,
      "a backup includes tokens, and a restore keeps each secret's earlier expiry or revocation",
    ),
  },
];
