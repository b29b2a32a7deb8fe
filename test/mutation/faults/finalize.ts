/** Faults in finalizing an upgrade, and in deferring the new state machine version until then. */
import { type Mutation, test } from "../mutation.ts";

const VIRTUAL = "test/replica/finalize.test.ts";
const WAITS = test(
  VIRTUAL,
  "a cluster bootstrapped with version %i uses the newest version only after finalizing",
);
const BESIDE_OLDER = test(
  "test/upgrade/finalize.system.test.ts",
  "a cluster keeps the old state machine version and can roll back until every member confirms the new one",
);
const unfinalized = (title: string) => test("test/upgrade/unfinalized.system.test.ts", title);
const ADMISSION = "src/replica/leader/admission.ts";
const FINALIZE = "src/replica/membership/finalize.ts";

export const finalizing: readonly Mutation[] = [
  {
    id: "new-rules-begin-by-themselves",
    fault: "the leader raises commands to the newest rules that all replicas know",
    file: ADMISSION,
    before: "const newest = Math.min(Math.max(known, AUTOMATIC_RULES), allowed);",
    after: "const newest = known;",
    killer: WAITS,
  },
  {
    id: "request-starts-new-rules",
    fault: "a request that needs the new rules starts them",
    file: ADMISSION,
    before: "if (command.v > allowed) {",
    after: "if (false) {",
    killer: WAITS,
  },
  {
    id: "new-cluster-waits-for-operator",
    fault: "a new cluster keeps the rules of the release before",
    file: "src/state-machine/rules.ts",
    before: "Math.max(AUTOMATIC_RULES, founded ?? 1, applied)",
    after: "Math.max(AUTOMATIC_RULES, applied)",
    killer: test(VIRTUAL, "a new cluster uses the newest state machine version, and has nothing to finalize"),
  },
  {
    id: "silence-confirms-rules",
    fault: "a silent member counts as a confirmation of the new rules",
    file: FINALIZE,
    before: 'return refused("replica-unreachable", detail);',
    after: "return undefined;",
    killer: test(
      VIRTUAL,
      "an unreachable replica blocks finalizing, even if it supported the new version earlier",
    ),
  },
  {
    id: "stranger-confirms-rules",
    fault: "an empty replica confirms the new rules for the lost member of its name",
    file: FINALIZE,
    before: "if (idOf(introduction) === member) return",
    after: "if (true) return",
    killer: test(VIRTUAL, "a replica that has lost its storage blocks finalizing"),
  },
  {
    id: "older-member-confirms-rules",
    fault: "an upgrade is finalized although a member runs older code",
    file: FINALIZE,
    before: "return checkRulesSupported(introduction, RULES_VERSION);",
    after: "return undefined;",
    killer: BESIDE_OLDER,
  },
  {
    id: "older-replica-is-added",
    fault: "a replica with older code is added to a finalized cluster",
    file: "src/replica/membership/membership-changes.ts",
    before: "if (tooOld !== undefined) return tooOld;",
    after: "",
    killer: BESIDE_OLDER,
  },
  {
    id: "older-cluster-keeps-its-rules",
    fault: "an older release's cluster doesn't advance to the last release's state machine version",
    file: "src/state-machine/rules.ts",
    before: "Math.max(AUTOMATIC_RULES, founded ?? 1, applied)",
    after: "Math.max(founded ?? 1, applied)",
    killer: WAITS,
  },
  {
    id: "cluster-does-not-remind",
    fault: "`troika cluster` does not remind the operator to finalize",
    file: "src/replica/status/findings.ts",
    before: '? [] : [notice("not-finalized", CLUSTER, NOT_FINALIZED)]',
    after: "? [] : []",
    killer: unfinalized("`cluster --check` passes, but reminds the operator to finalize"),
  },
  {
    id: "deploy-does-not-remind",
    fault: "`deploy` does not remind the operator to finalize",
    file: "cli/deploy/deploy.ts",
    before: "await remindToFinalize(",
    after: "await (",
    killer: unfinalized("`deploy` reminds the operator to finalize"),
  },
  {
    id: "installer-does-not-remind",
    fault: "the installer does not remind the operator to finalize",
    file: "cli/install/next-steps.ts",
    before: "await remindToFinalize(",
    after: "await (",
    killer: test(
      "test/install/unfinalized.system.test.ts",
      "the installer suggests `cluster finalize` after an upgrade, but not after a fresh installation",
    ),
  },
];
