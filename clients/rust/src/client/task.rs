//! A task's fields, as the cluster reports them.

use serde::Deserialize;
use serde_json::Value;

/// The most commonly used fields of a task. The rest are in [`Task::raw`].
///
/// Deserializing skips `error_code` and the fields after it, so that they remain available to a struct that flattens a
/// `Task`. The client fills them in, except in [`Client::call`](crate::Client::call). Use [`Task::from_json`] there.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct Task {
    /// The task's ID.
    #[serde(rename = "task_id")]
    pub id: String,
    /// The name of the task's circuit.
    pub circuit: String,
    /// The task's status, which is one of the constants in [`status`](crate::status).
    pub status: String,
    /// The name given when the task was first submitted.
    pub name: Option<String>,
    /// Labels for filtering tasks.
    #[serde(default)]
    pub tags: Vec<String>,
    /// When the task was submitted, in RFC 3339 format.
    #[serde(default)]
    pub created_at: String,
    /// The progress of the current attempt, from 0 to 1.
    pub progress: Option<f64>,
    /// Why the task or its last attempt failed.
    pub error: Option<String>,
    /// The proof, or a [`File`](crate::File) for an external circuit. It is null until the task is completed.
    #[serde(default)]
    pub proof: Value,
    /// The public signals, as decimal strings. Signals that the prover computes are empty until there is a proof.
    #[serde(default, deserialize_with = "empty_if_null")]
    pub public_inputs: Vec<String>,
    /// A zkVM program's output, in hex.
    pub public_values: Option<String>,
    /// Whether the cluster verifies the result. Only set if the result is a file.
    pub(super) verified: Option<bool>,
    /// The cause of `error`, as a code such as `invalid-input`. Check `status` first, because an unfinished task keeps
    /// its last attempt's error.
    #[serde(skip)]
    pub error_code: Option<String>,
    /// The number of the current or last attempt.
    #[serde(skip)]
    pub attempt: Option<u64>,
    /// The worker that is running the task, or that completed it.
    #[serde(skip)]
    pub worker_id: Option<String>,
    /// When the attempt started. Like the other times, it is in RFC 3339 format.
    #[serde(skip)]
    pub started_at: Option<String>,
    /// When the worker began proving, if it reported that.
    #[serde(skip)]
    pub proving_at: Option<String>,
    /// When the task finished.
    #[serde(skip)]
    pub completed_at: Option<String>,
    /// The earliest time at which a worker may take the task.
    #[serde(skip)]
    pub not_before: Option<String>,
    /// When the task expires.
    #[serde(skip)]
    pub deadline: Option<String>,
    /// Why the task hasn't finished yet, or `None` once it has.
    #[serde(skip)]
    pub waiting: Option<Waiting>,
    /// A JSON object with all the fields that the cluster returned for the task.
    #[serde(skip)]
    pub raw: Value,
}

fn empty_if_null<'de, D: serde::Deserializer<'de>>(source: D) -> Result<Vec<String>, D::Error> {
    Ok(Vec::<Option<String>>::deserialize(source)?.into_iter().map(Option::unwrap_or_default).collect())
}

/// Why a task hasn't finished yet.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct Waiting {
    /// What the task is waiting for, as a code such as `worker` or `parents`. The API calls this field `for`.
    #[serde(rename = "for")]
    pub code: String,
    /// The same information as a sentence for people.
    pub reason: String,
}

impl Task {
    /// Builds a task from the API's JSON. Unlike deserializing, this fills in all the fields.
    pub fn from_json(mut raw: Value) -> serde_json::Result<Self> {
        if let Some(fields) = raw.as_object_mut() {
            // These describe the response, and not the task.
            fields.retain(|name, _| name != "request_id" && name != "success");
        }
        let text = |name: &str| raw[name].as_str().map(String::from);
        let task = Self {
            error_code: text("error_code"),
            attempt: Option::deserialize(&raw["attempt"])?,
            worker_id: text("worker_id"),
            started_at: text("started_at"),
            proving_at: text("proving_at"),
            completed_at: text("completed_at"),
            not_before: text("not_before"),
            deadline: text("deadline"),
            waiting: Option::deserialize(&raw["waiting"])?,
            ..Self::deserialize(&raw)?
        };
        Ok(Self { raw, ..task })
    }

    pub(super) fn all_from_json(raw: Vec<Value>) -> serde_json::Result<Vec<Self>> {
        raw.into_iter().map(Self::from_json).collect()
    }
}
