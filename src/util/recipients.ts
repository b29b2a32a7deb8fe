/** Recognizes the forms of an age recipient (public key), without validating its checksum. */

/** An X25519 recipient, or a post-quantum one (ML-KEM-768 with X25519). */
export const RECIPIENT = /^age1(?:[02-9ac-hj-np-z]{58}|pq1[02-9ac-hj-np-z]{1952})$/;

/**
 * A recipient as the cluster stores it. A post-quantum one is too long for every task's record, so it is reduced
 * to its first 16 characters, a colon and its SHA-256. Because of the colon, age never accepts that as a key.
 */
export const STORED_RECIPIENT = /^age1(?:[02-9ac-hj-np-z]{58}|pq1[02-9ac-hj-np-z]{9}:[0-9a-f]{64})$/;
