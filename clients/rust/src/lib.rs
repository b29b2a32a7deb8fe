//! Troika is a job queue for zero-knowledge proofs. [`job::serve`] makes a function a prover of its pool.

#[cfg(unix)]
pub mod job;
