//! Submits tasks, waits for them, and saves their results.

mod channel;
mod config;
mod error;
mod files;
mod request;
mod submit;

use std::fmt;
use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{json, Value};

use channel::{segment, Call, Channel};
pub use config::Config;
pub use error::{Error, Problem};
pub use files::File;
use files::{describe, Partial};
pub use request::Request;

const LONG_POLL_TIME: Duration = Duration::from_secs(25);
/// The slowest routes, such as the removal of a member, take this long.
const SLOW_ROUTE_TIME: Duration = Duration::from_secs(50);

/// A connection to a cluster. Its clones share it, and its warnings go to the crate `log`.
///
/// ```no_run
/// # async fn prove() -> Result<(), troika::Error> {
/// use troika::{Client, Request};
///
/// let client = Client::from_env()?;
/// let request = Request::new(&serde_json::json!({ "block": 7 })).file("stdin", "stdin.bin");
/// let task = client.submit("range", request).await?;
/// client.wait(&task).await?.save("proof.bin").await
/// # }
/// ```
#[derive(Clone)]
pub struct Client {
    channel: Arc<Channel>,
}

/// The main fields of a task. [`Client::call`] reads the others.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct Task {
    /// Its id.
    #[serde(rename = "task_id")]
    pub id: String,
    /// The name of its circuit.
    pub circuit: String,
    /// Such as `pending`, `in_progress` or `completed`.
    pub status: String,
    /// How far the current attempt is, from 0 to 1.
    pub progress: Option<f64>,
    /// Why the task or its last attempt has failed.
    pub error: Option<String>,
    /// The proof, or a [`File`] for an external circuit. It is null until the task is completed.
    #[serde(default)]
    pub proof: Value,
    /// The public signals, as decimal numbers. One that the prover determines is empty until there is a proof.
    #[serde(default, deserialize_with = "empty_if_null")]
    pub public_inputs: Vec<String>,
    /// The output of a zkVM's program, in hexadecimal.
    pub public_values: Option<String>,
    /// Only a task whose result is a file has it.
    verified: Option<bool>,
}

fn empty_if_null<'de, D: serde::Deserializer<'de>>(source: D) -> Result<Vec<String>, D::Error> {
    Ok(Vec::<Option<String>>::deserialize(source)?.into_iter().map(Option::unwrap_or_default).collect())
}

/// A [`Task`] that has its result.
#[derive(Clone, Debug)]
pub struct Completed {
    task: Task,
    client: Client,
}

impl Client {
    /// Checks the configuration. It sends no request.
    pub fn new(config: Config) -> Result<Self, Error> {
        Ok(Self { channel: Arc::new(Channel::new(&config)?) })
    }

    /// Reads the same variables as the command line. [`Config::from_env`] names them.
    pub fn from_env() -> Result<Self, Error> {
        Self::new(Config::from_env())
    }

    /// Uploads the task's files, submits it, and returns its id. If a task with the same content exists, that one is
    /// returned.
    pub async fn submit(&self, circuit: &str, request: Request) -> Result<String, Error> {
        self.channel.submit(circuit, request).await
    }

    /// Submits any number of tasks, and returns the id or the error of each, in the same order.
    ///
    /// The whole call fails if a file cannot be uploaded, and then no task is submitted.
    pub async fn batch(
        &self,
        circuit: &str,
        requests: impl IntoIterator<Item = Request>,
    ) -> Result<Vec<Result<String, Error>>, Error> {
        let requests = requests.into_iter().map(|request| request.set("circuit", circuit)).collect();
        self.channel.batch(requests).await
    }

    /// Returns a task as it is now.
    pub async fn get(&self, task_id: &str) -> Result<Task, Error> {
        self.channel.json(&Call { path: task_path(task_id, ""), ..Call::default() }).await
    }

    /// Waits for the result, also through outages. Limit the time with `tokio::time::timeout`, which does not end the
    /// task.
    ///
    /// # Errors
    ///
    /// [`Error::TaskFailed`] if the task has failed, was cancelled or has expired.
    pub async fn wait(&self, task_id: &str) -> Result<Completed, Error> {
        let path = task_path(task_id, &format!("?wait={}", LONG_POLL_TIME.as_secs()));
        let poll = Call { path, wait: LONG_POLL_TIME, ..Call::default() };
        loop {
            let task: Task = self.channel.json_within(&poll, Duration::MAX).await?;
            match &*task.status {
                "completed" => return Ok(Completed { task, client: self.clone() }),
                "failed" | "cancelled" | "expired" => return Err(Error::TaskFailed(task.into())),
                _ => {}
            }
        }
    }

    /// Ends a task, and stops its prover.
    pub async fn cancel(&self, task_id: &str) -> Result<(), Error> {
        self.channel.json::<Value>(&Call::post(task_path(task_id, "/cancel"), "")).await.map(drop)
    }

    /// Queues a task again that has failed, was cancelled or has expired.
    pub async fn retry(&self, task_id: &str) -> Result<(), Error> {
        self.channel.json::<Value>(&Call::post(task_path(task_id, "/retry"), "")).await.map(drop)
    }

    /// Sends the parts of a file that the cluster lacks. The cluster holds the file until something names it, for a day
    /// at most. A submission does this by itself.
    pub async fn upload(&self, path: impl AsRef<Path>) -> Result<File, Error> {
        let content = describe(path.as_ref()).await?;
        Ok(File { id: Some(self.channel.upload(path.as_ref(), &content).await?), ..content })
    }

    /// Saves a file of the cluster. The path appears only once the hash is right.
    pub async fn download(&self, file: &File, path: impl AsRef<Path>) -> Result<(), Error> {
        self.channel.download(file, path.as_ref()).await
    }

    /// Calls any route that answers with JSON, with the same repeats as the other methods. Give `&()` for no body. An
    /// empty answer reads as `()`, and `Box<RawValue>` keeps all digits.
    ///
    /// ```no_run
    /// # async fn list(client: troika::Client) -> Result<(), troika::Error> {
    /// let workers: serde_json::Value = client.call("GET", "/api/v1/workers", &()).await?;
    /// # Ok(()) }
    /// ```
    pub async fn call<Answer: DeserializeOwned>(
        &self,
        method: &str,
        path: &str,
        body: &(impl Serialize + ?Sized),
    ) -> Result<Answer, Error> {
        self.channel.json(&any_call(method, path, body)?).await
    }

    /// Like [`Client::call`], for an answer that is not JSON.
    pub async fn call_raw(&self, method: &str, path: &str, body: &(impl Serialize + ?Sized)) -> Result<Vec<u8>, Error> {
        Ok(self.channel.send(&any_call(method, path, body)?, self.channel.retry_for).await?)
    }
}

fn task_path(task_id: &str, rest: &str) -> String {
    format!("/api/v1/tasks/{}{rest}", segment(task_id))
}

fn any_call(method: &str, path: &str, body: &(impl Serialize + ?Sized)) -> Result<Call, Error> {
    let method = method.to_uppercase().parse().map_err(|_| Error::Config(format!("{method} is no method of HTTP")))?;
    if !path.starts_with('/') {
        return Err(Error::Config("the path must begin with a slash".into()));
    }
    let body = Some(serde_json::to_vec(body)?).filter(|text| text != b"null").unwrap_or_default();
    Ok(Call { method, wait: SLOW_ROUTE_TIME, ..Call::post(path.into(), body) })
}

impl fmt::Debug for Client {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Client").finish_non_exhaustive()
    }
}

impl Completed {
    /// Saves a result that is a file, and checks its hash. Any other becomes JSON with the proof and what it states.
    pub async fn save(&self, path: impl AsRef<Path>) -> Result<(), Error> {
        let Task { id, circuit, proof, public_inputs, public_values, verified, .. } = &self.task;
        if proof.get("file_id").is_some() {
            return self.client.download(&File::deserialize(proof)?, path).await;
        }
        if verified.is_some() {
            let message = "only the task's owner and operators may read its result".into();
            return Err(Problem::new("not-owner", message, 0, false).into());
        }
        let mut result = json!({ "task_id": id, "circuit": circuit, "proof": proof, "public_inputs": public_inputs });
        if let Some(values) = public_values {
            result["public_values"] = json!(values);
        }
        let mut target = Partial::create(path.as_ref()).await?;
        target.write(result.to_string().as_bytes()).await?;
        Ok(target.keep().await?)
    }
}

impl Deref for Completed {
    type Target = Task;

    fn deref(&self) -> &Task {
        &self.task
    }
}
