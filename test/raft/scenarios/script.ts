/**
 * Runs a scenario script, which consists of comments (`#`) and commands (`>`), each followed by its output.
 * {@link run} returns the script with regenerated output. test/raft/README.md describes the commands.
 */
import type { MembershipChange, Outcome, Raft, StableConfiguration } from "../../../src/raft/index.ts";
import type { DiskStart } from "../harness/disk.ts";
import { LIMITS, log, type Overrides, TIMING } from "../harness/replica.ts";
import { membersLine, progressLine, stateLine } from "./format.ts";
import { type Link, ScriptedGroup } from "./scripted-group.ts";

/** How far the `run` command advances the clock between message deliveries. */
const RUN_STEP_MS = 25;

export function run(text: string, name: string): string {
  const runner = new ScriptRunner();
  const lines = text.split("\n").flatMap((line, place): readonly string[] => {
    if (line === "" || line.startsWith("#")) return [line];
    if (!line.startsWith("> ")) return [];
    try {
      return [line, ...runner.perform(line.slice(2).split(" "))];
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      throw new Error(`${name}:${place + 1}: ${line}: ${reason}`, { cause: error });
    }
  });
  return lines.join("\n");
}

class ScriptRunner {
  #scripted: ScriptedGroup | undefined;

  get #group(): ScriptedGroup {
    if (this.#scripted === undefined) throw new Error("a scenario begins with its group");
    return this.#scripted;
  }

  perform([verb = "", ...words]: readonly string[]): readonly string[] {
    const [id = "", ...rest] = words;
    switch (verb) {
      case "group":
        this.#scripted = new ScriptedGroup(parseMembers(words));
        return [];
      case "option":
        this.#group.configure(parseOption(words));
        return [];
      case "start":
        return this.#start(words);
      case "crash":
        for (const name of words) this.#group.crash(name);
        return [];
      case "campaign":
        return this.#ask(id, (raft) => {
          raft.campaign();
          return undefined;
        });
      case "propose":
        return this.#ask(id, (raft) => raft.propose(...rest));
      case "read":
        return this.#ask(id, (raft) => raft.readIndex(one(rest)));
      case "transfer":
        return this.#ask(id, (raft) => raft.transferLeadership(one(rest)));
      case "change":
        return this.#ask(id, (raft) => raft.proposeMembership(parseChanges(rest)));
      case "snapshot":
        return this.#snapshot(id, Number(one(rest)));
      case "report":
        return this.#report(id, rest);
      case "pass":
        return this.#pass(words);
      case "run":
        return this.#run(Number(one(words)));
      case "deliver":
        return parseLinks(words).flatMap((link) => this.#group.deliver(link));
      case "elect":
        return this.#elect(id);
      case "drop":
        return parseLinks(words).flatMap((link) => this.#group.drop(link));
      case "settle":
        return this.#group.settle();
      case "cut":
        this.#group.cut(parseLinks(words));
        return [];
      case "delay":
        return parseLinks(words).flatMap((link) => this.#group.delay(link));
      case "catch-up":
        return this.#group.deliverLate();
      case "heal":
        this.#group.heal();
        return [];
      case "quietly":
        return this.#quietly(words);
      case "state":
        return Array.from(this.#group.replicas.values(), (replica) =>
          stateLine(replica, this.#group.isDown(replica.id)),
        );
      case "members":
        return this.#group.running.map((name) => membersLine(this.#group.get(name)));
      case "progress":
        return Array.from(this.#group.get(id).leading.progress, ([peer, progress]) =>
          progressLine(peer, progress),
        );
      default:
        throw new Error(`there is no command "${verb}"`);
    }
  }

  #ask(id: string, input: (raft: Raft<string>) => Outcome | undefined): readonly string[] {
    return this.#group.event(id, input).map((effect) => `${id} ${effect}`);
  }

  /**
   * Starts replicas with the given state, as in `start a b log 1 1 2 term 3 vote c commit 2`. Use `start d
   * waiting` for a replica without a configuration.
   */
  #start(words: readonly string[]): readonly string[] {
    const sections = sectionsOf(words, ["log", "term", "vote", "commit", "waiting"]);
    const names = sections.get("") ?? [];
    const entries = log(...(sections.get("log") ?? []).map(Number));
    const [vote] = sections.get("vote") ?? [];
    const hardState = {
      term: Number(sections.get("term")?.[0] ?? entries.at(-1)?.term ?? 0),
      commit: Number(sections.get("commit")?.[0] ?? 0),
      ...(vote !== undefined && { vote }),
    };
    const start: DiskStart = { entries, hardState };
    for (const name of names) this.#group.start(name, { ...start, waiting: sections.has("waiting") });
    return [];
  }

  /** Runs an election, and prints only the result. */
  #elect(id: string): readonly string[] {
    this.perform(["campaign", id]);
    this.#group.settle();
    const { term } = this.#group.get(id).leading;
    return [`${id} leads term ${term}`];
  }

  /** Takes a snapshot at an index and deletes the log up to it. */
  #snapshot(id: string, at: number): readonly string[] {
    const replica = this.#group.get(id);
    replica.snapshot(at, at);
    return [stateLine(replica, false)];
  }

  #report(id: string, [peer = "", result]: readonly string[]): readonly string[] {
    if (result === "delivered" || result === "failed") {
      return this.#ask(id, (raft) => {
        raft.reportSnapshot(peer, result);
        return undefined;
      });
    }
    if (result !== "unreachable") throw new Error("delivered, failed or unreachable?");
    return this.#ask(id, (raft) => {
      raft.reportUnreachable(peer);
      return undefined;
    });
  }

  /** Advances the time in a single step for the listed replicas, or for all of them if none are listed. */
  #pass([duration, ...names]: readonly string[]): readonly string[] {
    const group = this.#group;
    group.now += Number(duration);
    return (names.length > 0 ? names : group.running).flatMap((id) => this.#ask(id, () => undefined));
  }

  /** Advances the time in small steps, delivering all messages after each one. */
  #run(duration: number): readonly string[] {
    const group = this.#group;
    const lines: string[] = [];
    for (let passed = 0; passed < duration; passed += RUN_STEP_MS) {
      lines.push(...this.#pass([String(RUN_STEP_MS)]), ...group.settle());
    }
    return lines;
  }

  #quietly(words: readonly string[]): readonly string[] {
    const { delivered, lost } = this.#group;
    this.perform(words);
    return [`(${this.#group.delivered - delivered} messages delivered, ${this.#group.lost - lost} lost)`];
  }
}

function one([word, ...others]: readonly string[]): string {
  if (word === undefined || others.length > 0) throw new Error("one word is wanted here");
  return word;
}

/** Parses a member list. For example, `a b c (d)` means three voters and one learner. */
function parseMembers(words: readonly string[]): StableConfiguration {
  const learners = words.filter((word) => word.startsWith("("));
  const voters = words.filter((word) => !word.startsWith("("));
  return { type: "stable", voters, learners: learners.map((word) => word.slice(1, -1)) };
}

function parseOption([name, value]: readonly string[]): Overrides {
  switch (name) {
    case "pre-vote":
      return { preVote: value === "on" };
    case "check-quorum":
      return { checkQuorum: value === "on" };
    case "quiesce-after":
      return { timing: { ...TIMING, quiesceAfter: Number(value) } };
    case "message-bytes":
      return { limits: { ...LIMITS, messageBytes: Number(value) } };
    default:
      throw new Error(`there is no option "${name}"`);
  }
}

/** Parses membership changes, such as `promote d remove a`. */
function parseChanges(words: readonly string[]): readonly MembershipChange[] {
  const changes: MembershipChange[] = [];
  for (let place = 0; place < words.length; place += 2) {
    const [type, replica = ""] = words.slice(place, place + 2);
    if (type !== "add-learner" && type !== "promote" && type !== "remove") {
      throw new Error(`there is no change "${type}"`);
    }
    changes.push({ type, replica });
  }
  return changes;
}

/**
 * Parses link patterns: `a>b` (from a to b), `a>` (from a), `>b` (to b), `a<>b` (both directions) and `a` (to
 * or from a). An empty list selects all links.
 */
function parseLinks(words: readonly string[]): readonly Link[] {
  if (words.length === 0) return [{ from: undefined, to: undefined }];
  return words.flatMap((word): readonly Link[] => {
    const named = (name: string | undefined) => (name === "" ? undefined : name);
    const [a, b] = word.split(/<?>/).map(named);
    if (word.includes("<>"))
      return [
        { from: a, to: b },
        { from: b, to: a },
      ];
    if (word.includes(">")) return [{ from: a, to: b }];
    return [
      { from: a, to: undefined },
      { from: undefined, to: a },
    ];
  });
}

/** Groups words by the keyword that precedes them. Words before the first keyword go under the key `""`. */
function sectionsOf(
  words: readonly string[],
  keywords: readonly string[],
): ReadonlyMap<string, readonly string[]> {
  const sections = new Map<string, string[]>([["", []]]);
  let current = "";
  for (const word of words) {
    if (keywords.includes(word)) {
      current = word;
      sections.set(current, []);
    } else sections.get(current)?.push(word);
  }
  return sections;
}
