/** The timing profiles of the clusters that tests and benchmarks start. */

/**
 * The default of every launcher in the tests. Its timeouts are long enough that a busy machine doesn't trigger
 * elections, so tests can rely on a stable leader. Its infrequent heartbeats also save CPU.
 */
export const PATIENT_TIMING = { PROFILE: "geo" } as const;

/** The product's own default. Use it to measure performance, or to test how quickly a cluster reacts. */
export const PRODUCT_TIMING = { PROFILE: "balanced" } as const;
