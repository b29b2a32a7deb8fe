/** Shows the status of a task, attempt, worker or replica with a matching icon, label and color. */
import { statusText } from "../../api/status-text.ts";
import type { TaskStatus } from "../../api/tasks.ts";
import type { AttemptOutcome } from "../../state-machine/records.ts";
import { Icon, type IconName } from "./icon.tsx";

interface Appearance {
  readonly icon: IconName;
  /** The CSS class that sets the color. */
  readonly tone: "waiting" | "running" | "done" | "failed" | "scheduled" | "muted" | "accent";
}

const tasks: Readonly<Record<TaskStatus, Appearance>> = {
  blocked: { icon: "pause", tone: "scheduled" },
  scheduled: { icon: "calendar", tone: "scheduled" },
  pending: { icon: "clock", tone: "waiting" },
  assigned: { icon: "run", tone: "running" },
  in_progress: { icon: "run", tone: "running" },
  completed: { icon: "check", tone: "done" },
  failed: { icon: "cross", tone: "failed" },
  cancelled: { icon: "stop", tone: "muted" },
  expired: { icon: "clock", tone: "failed" },
};

const attempts: Readonly<Record<Exclude<AttemptOutcome, TaskStatus>, Appearance>> = {
  "proof-invalid": { icon: "cross", tone: "failed" },
  "timed-out": { icon: "cross", tone: "failed" },
  "worker-lost": { icon: "cross", tone: "failed" },
  missing: { icon: "cross", tone: "failed" },
  released: { icon: "back", tone: "muted" },
  superseded: { icon: "stop", tone: "muted" },
};

const others: Readonly<Record<string, Appearance>> = {
  ...attempts,
  retired: { icon: "stop", tone: "muted" },
  active: { icon: "check", tone: "done" },
  suspect: { icon: "warning", tone: "waiting" },
  dead: { icon: "cross", tone: "failed" },
  draining: { icon: "pause", tone: "scheduled" },
  failing: { icon: "warning", tone: "failed" },
  paused: { icon: "pause", tone: "waiting" },
  leader: { icon: "check", tone: "accent" },
  follower: { icon: "check", tone: "done" },
  candidate: { icon: "clock", tone: "waiting" },
  learner: { icon: "clock", tone: "waiting" },
  stopped: { icon: "stop", tone: "failed" },
  unreachable: { icon: "cross", tone: "failed" },
  answers: { icon: "check", tone: "muted" },
  idle: { icon: "moon", tone: "muted" },
};

export function statusWord(name: string): string {
  return statusText(name).replace(/^./, (first) => first.toUpperCase());
}

export function toneOf(name: string): Appearance["tone"] {
  return appearanceOf(name).tone;
}

function appearanceOf(name: string): Appearance {
  return tasks[name as TaskStatus] ?? others[name] ?? { icon: "warning", tone: "muted" };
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
  const { icon, tone } = appearanceOf(of);
  return (
    <span class={`status ${tone}`}>
      <Icon name={icon} />
      {statusWord(of)}
    </span>
  );
}
