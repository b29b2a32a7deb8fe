/**
 * Measures round-trip times to the other hosts. Self-hosted replicas don't adapt their timeouts, so the
 * measurements are used only to warn the operator if the profile's timeouts are too short.
 */
import { GEO_STICKINESS_MS } from "../../config/configuration.ts";
import { nameOf } from "../../protocol/replica-id.ts";
import type { Distance } from "../../protocol/rpc.ts";

/**
 * We use the fastest of this many calls, because any one can be delayed by connection setup, a pause or a
 * large transfer.
 */
const SAMPLES = 3;

/**
 * Returns the longest acceptable round trip, which leaves a third of the leader timeout for a write and for
 * jitter.
 */
function limitOf(leaderStickinessMs: number): number {
  return Math.round((2 * leaderStickinessMs) / 3);
}

export interface RoundTripsOptions {
  readonly id: string;
  readonly leader_stickiness_ms: number;
  readonly now: () => number;
  readonly log: (text: string) => void;
}

export class RoundTrips {
  readonly #options: RoundTripsOptions;
  readonly #samples = new Map<string, readonly number[]>();
  #isLogged = false;

  constructor(options: RoundTripsOptions) {
    this.#options = options;
  }

  /**
   * Times a call to `peer`. No sample is recorded if it resolves to undefined, which means that the peer
   * didn't respond.
   */
  async time<Result>(peer: string, call: () => Promise<Result | undefined>): Promise<Result | undefined> {
    const { now } = this.#options;
    const startedAt = now();
    const response = await call();
    if (response === undefined) return undefined;
    this.#samples.set(peer, [...(this.#samples.get(peer) ?? []), now() - startedAt].slice(-SAMPLES));
    const { excessive } = this;
    if (excessive !== undefined && !this.#isLogged) this.#options.log(`peers: ${excessive.warning}`);
    this.#isLogged = excessive !== undefined;
    return response;
  }

  /** Discards the samples of the peers that match `isGone`. */
  forget(isGone: (peer: string) => boolean): void {
    for (const peer of this.#samples.keys()) if (isGone(peer)) this.#samples.delete(peer);
  }

  /** The longest round trip, if it is too long for the configured timeouts. */
  get excessive(): Distance | undefined {
    const { id, leader_stickiness_ms } = this.#options;
    const [farthest] = [...this.#samples]
      .filter(([, samples]) => samples.length === SAMPLES)
      .map(([peer, samples]) => ({ peer, round_trip_ms: Math.round(Math.min(...samples)) }))
      .sort((one, other) => other.round_trip_ms - one.round_trip_ms);
    const limitMs = limitOf(leader_stickiness_ms);
    if (farthest === undefined || farthest.round_trip_ms <= limitMs) return undefined;
    const { peer, round_trip_ms } = farthest;
    const geoMs = limitOf(GEO_STICKINESS_MS);
    const remedy =
      round_trip_ms <= geoMs
        ? "set PROFILE=geo on every host, and restart them"
        : `even PROFILE=geo allows only ${geoMs} ms, so choose hosts that are closer to each other`;
    const warning = `a round trip from ${nameOf(id)} to ${nameOf(peer)} takes ${round_trip_ms} ms, but the timeouts allow ${limitMs} ms: ${remedy}`;
    return { round_trip_ms, warning };
  }
}
