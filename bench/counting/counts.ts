/** The response of `GET /bench/counts`: totals of the router and all replicas since the process started. */
export interface Counts {
  readonly worker_requests: number;
  /** Requests to Durable Objects, by path. All requests between replicas are counted as `peers`. */
  readonly object_requests: Readonly<Record<string, number>>;
  readonly alarms: number;
  /**
   * Length of all requests and responses between replicas, in characters. For ASCII text that is the number
   * of bytes.
   */
  readonly peer_bytes: number;
  /** The number of incoming WebSocket messages. */
  readonly messages: number;
  /** Rows written, by SQL verb and table. Alarms are counted under `setAlarm`. */
  readonly rows: Readonly<Record<string, number>>;
  /** Time in which the group was active. Each replica is billed for it. */
  readonly awake_ms: number;
}
