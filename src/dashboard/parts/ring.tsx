/**
 * Draws the replicas as a ring, ordered by number. The only animation is a pulse on the links, which shows
 * that the log has advanced since the last refresh.
 */
import { useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";
import { leaderOf } from "../../api/availability.ts";
import type { Overview } from "../../api/overview.ts";
import { count, duration, replicaNumber } from "../model/format.ts";
import { replicaState } from "../model/replica.ts";
import { Status, statusWord } from "./status.tsx";

const SIZE = 260;
const RADIUS = 88;
const NODE = 25;

interface Point {
  readonly x: number;
  readonly y: number;
}

function pointAt(index: number, of: number): Point {
  const angle = (2 * Math.PI * index) / of - Math.PI / 2;
  return { x: SIZE / 2 + RADIUS * Math.cos(angle), y: SIZE / 2 + RADIUS * Math.sin(angle) };
}

/** Returns whether the log has advanced since the previous refresh. */
function useMoved(index: number | undefined): boolean {
  const last = useSignal(index);
  const moved = last.peek() !== undefined && index !== last.peek();
  useEffect(() => {
    last.value = index;
  }, [index]);
  return moved;
}

/** Returns the line between two nodes, trimmed so that it doesn't overlap their circles. */
function between(from: Point, to: Point): { x1: number; y1: number; x2: number; y2: number } {
  const length = Math.hypot(to.x - from.x, to.y - from.y);
  const [dx, dy] = [((to.x - from.x) / length) * (NODE + 3), ((to.y - from.y) / length) * (NODE + 3)];
  return { x1: from.x + dx, y1: from.y + dy, x2: to.x - dx, y2: to.y - dy };
}

/** A text alternative to the ring, for screen readers and narrow screens. */
export function ReplicaList({ overview }: { readonly overview: Overview }) {
  const leader = leaderOf(overview);
  return (
    <ul class="replica-list">
      {overview.replicas.map((replica) => (
        <li key={replica.node_id} class={replica.node_id === leader ? "leads" : undefined}>
          <strong>
            <span class="hidden">coordinator-</span>
            {replicaNumber(replica.node_id)}
          </strong>{" "}
          <Status of={replicaState(replica, overview)} />
        </li>
      ))}
    </ul>
  );
}

export function Ring({ overview }: { readonly overview: Overview }) {
  const { replicas, applied_index } = overview;
  const leader = leaderOf(overview);
  const moved = useMoved(applied_index);
  const points = new Map(replicas.map(({ node_id }, at) => [node_id, pointAt(at, replicas.length)]));
  const bottom = Math.max(...[...points.values()].map(({ y }) => y)) + NODE + 22;
  // Only the links between three replicas leave the middle free.
  const captionY = replicas.length === 3 ? SIZE / 2 + 2 : bottom + 14;
  const height = Math.max(bottom, captionY + 24);
  const top = leader === undefined ? undefined : points.get(leader);
  return (
    <svg
      class={overview.asleep ? "ring asleep" : "ring"}
      viewBox={`0 0 ${SIZE} ${height}`}
      aria-hidden="true"
    >
      {replicas.map((replica) => {
        const point = points.get(replica.node_id);
        if (point === undefined || top === undefined || replica.node_id === leader) return null;
        const follows = "follows" in replica && replica.follows === leader;
        return (
          <line
            // Changing the key recreates the element, which restarts the pulse animation.
            key={`${replica.node_id} ${moved ? applied_index : ""}`}
            class={follows ? (moved ? "link moved" : "link") : "link cut"}
            {...between(top, point)}
          />
        );
      })}
      {applied_index !== undefined && (
        <>
          <text class="caption" x={SIZE / 2} y={captionY}>
            log up to entry
          </text>
          <text class="index" x={SIZE / 2} y={captionY + 18}>
            {count(applied_index)}
          </text>
        </>
      )}
      {replicas.map((replica) => {
        const { x, y } = points.get(replica.node_id) ?? { x: 0, y: 0 };
        const state = replicaState(replica, overview);
        // An idle cluster sends no heartbeats, so the time since the last one is meaningless.
        const heard = !overview.asleep && "heard_ms_ago" in replica ? replica.heard_ms_ago : undefined;
        return (
          <g key={replica.node_id} class={`node ${state}`}>
            <circle cx={x} cy={y} r={NODE} />
            <text class="name" x={x} y={y + 6}>
              {replicaNumber(replica.node_id)}
            </text>
            <text class="caption" x={x} y={y > SIZE / 2 ? y + NODE + 15 : y - NODE - 7}>
              {statusWord(state)}
              {heard !== undefined && state === "follower" && heard >= 1_000 ? ` · ${duration(heard)}` : ""}
            </text>
          </g>
        );
      })}
    </svg>
  );
}
