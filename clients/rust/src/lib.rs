//! Troika is a job queue for zero-knowledge proofs. `Client` submits tasks and fetches their results, on tokio.
//! [`job::serve`] makes a function a prover of the pool, and also works without the feature `client`.

#[cfg(unix)]
pub mod job;

#[cfg(feature = "client")]
mod client;
#[cfg(feature = "client")]
pub use client::{
    Adder, Client, Completed, Config, Ended, Error, FieldError, File, Filter, Page, Problem, Request, Submission, Task,
    Tasks, Waits, STALL_MS,
};
