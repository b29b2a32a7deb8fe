/** Shows the status of a task, attempt, worker or replica with a matching icon, label and color. */
import type { TaskStatus } from "../../api/tasks.ts";
import type { AttemptOutcome } from "../../state-machine/records.ts";
import { Icon, type IconName } from "./icon.tsx";

interface Appearance {
  readonly word: string;
  readonly icon: IconName;
  /** The CSS class that sets the color. */
  readonly tone: "waiting" | "running" | "done" | "failed" | "scheduled" | "muted" | "accent";
}

const tasks: Readonly<Record<TaskStatus, Appearance>> = {
  blocked: { word: "Blocked", icon: "pause", tone: "scheduled" },
  scheduled: { word: "Scheduled", icon: "calendar", tone: "scheduled" },
  pending: { word: "Waiting", icon: "clock", tone: "waiting" },
  assigned: { word: "Assigned", icon: "run", tone: "running" },
  in_progress: { word: "Proving", icon: "run", tone: "running" },
  completed: { word: "Completed", icon: "check", tone: "done" },
  failed: { word: "Failed", icon: "cross", tone: "failed" },
  cancelled: { word: "Cancelled", icon: "stop", tone: "muted" },
  expired: { word: "Expired", icon: "clock", tone: "failed" },
};

const attempts: Readonly<Record<Exclude<AttemptOutcome, TaskStatus>, Appearance>> = {
  "proof-invalid": { word: "Invalid proof", icon: "cross", tone: "failed" },
  "timed-out": { word: "Took too long", icon: "cross", tone: "failed" },
  "worker-lost": { word: "Lost", icon: "cross", tone: "failed" },
  missing: { word: "Lost", icon: "cross", tone: "failed" },
  released: { word: "Released", icon: "back", tone: "muted" },
  superseded: { word: "Superseded", icon: "stop", tone: "muted" },
};

const others: Readonly<Record<string, Appearance>> = {
  ...attempts,
  retired: { word: "Retired", icon: "stop", tone: "muted" },
  active: { word: "Active", icon: "check", tone: "done" },
  suspect: { word: "Silent", icon: "warning", tone: "waiting" },
  dead: { word: "Lost", icon: "cross", tone: "failed" },
  draining: { word: "Draining", icon: "pause", tone: "scheduled" },
  failing: { word: "Failing", icon: "warning", tone: "failed" },
  paused: { word: "Paused", icon: "pause", tone: "waiting" },
  leader: { word: "Leader", icon: "check", tone: "accent" },
  follower: { word: "Follower", icon: "check", tone: "done" },
  candidate: { word: "Candidate", icon: "clock", tone: "waiting" },
  learner: { word: "Learner", icon: "clock", tone: "waiting" },
  stopped: { word: "Stopped", icon: "stop", tone: "failed" },
  unreachable: { word: "Unreachable", icon: "cross", tone: "failed" },
  answers: { word: "Responding", icon: "check", tone: "muted" },
  idle: { word: "Idle", icon: "moon", tone: "muted" },
};

export function statusWord(name: string): string {
  return appearanceOf(name).word;
}

export function toneOf(name: string): Appearance["tone"] {
  return appearanceOf(name).tone;
}

function appearanceOf(name: string): Appearance {
  return tasks[name as TaskStatus] ?? others[name] ?? { word: name, icon: "warning", tone: "muted" };
}

/** Shows only the status icon, for use next to text that already describes the status. */
export function StatusIcon({ of }: { readonly of: string | undefined }) {
  if (of === undefined) return <span class="status" />;
  const { icon, tone } = appearanceOf(of);
  return (
    <span class={`status ${tone}`}>
      <Icon name={icon} />
    </span>
  );
}

export function Status({ of }: { readonly of: string }) {
  const { word, icon, tone } = appearanceOf(of);
  return (
    <span class={`status ${tone}`}>
      <Icon name={icon} />
      {word}
    </span>
  );
}
