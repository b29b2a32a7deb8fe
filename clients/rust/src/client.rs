//! Submits tasks, waits for them, and saves their results.

mod address;
mod answer;
mod calldata;
mod channel;
mod config;
mod connection_errors;
mod error;
mod files;
mod list;
mod request;
mod source;
mod submit;
mod target;
mod waits;

use std::fmt;
use std::ops::Deref;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{json, Value};

use address::Call;
pub use address::STALL_MS;
use answer::Expected;
use channel::{segment, Channel};
pub use config::Config;
pub use error::{Error, FieldError, Problem};
pub use files::File;
pub use list::{Filter, Page, Tasks};
pub use request::Request;
use source::Source;
pub use submit::Submission;
use target::Target;
pub use waits::{Adder, Ended, Waits};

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
    /// The name that its first submission gave it.
    pub name: Option<String>,
    /// The words by which it can be filtered.
    #[serde(default)]
    pub tags: Vec<String>,
    /// When it was submitted (RFC 3339).
    #[serde(default)]
    pub created_at: String,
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
        Ok(self.submit_detailed(circuit, request).await?.id)
    }

    /// Like [`Client::submit`], and also says whether the task existed already.
    pub async fn submit_detailed(&self, circuit: &str, request: Request) -> Result<Submission, Error> {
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
        let outcomes = self.batch_detailed(circuit, requests).await?;
        Ok(outcomes.into_iter().map(|outcome| outcome.map(|submission| submission.id)).collect())
    }

    /// Like [`Client::batch`], and also says of each task whether it existed already.
    pub async fn batch_detailed(
        &self,
        circuit: &str,
        requests: impl IntoIterator<Item = Request>,
    ) -> Result<Vec<Result<Submission, Error>>, Error> {
        let requests = requests.into_iter().map(|request| request.set("circuit", circuit)).collect();
        self.channel.batch(requests).await
    }

    /// Returns a task as it is now.
    pub async fn get(&self, task_id: &str) -> Result<Task, Error> {
        self.channel.json(&Call::get(task_path(task_id, ""), Expected::Task)).await
    }

    /// Lists the tasks that match, newest first, and fetches each page when it is needed. [`Client::wait`] returns the
    /// result of a listed task.
    ///
    /// ```no_run
    /// # async fn find(client: troika::Client) -> Result<(), troika::Error> {
    /// let mut tasks = client.list(troika::Filter::default().name("order 7"));
    /// while let Some(task) = tasks.next().await? {
    ///     println!("{} is {}", task.id, task.status);
    /// }
    /// # Ok(()) }
    /// ```
    pub fn list(&self, filter: Filter) -> Tasks {
        Tasks::new(self.clone(), filter)
    }

    /// Returns one page of [`Client::list`], for a service that hands the cursor to its own users.
    pub async fn page(&self, filter: &Filter) -> Result<Page, Error> {
        self.channel.page(filter).await
    }

    /// Waits for the result, also through outages. Limit the time with `tokio::time::timeout`, which does not end the
    /// task.
    ///
    /// # Errors
    ///
    /// [`Error::TaskFailed`] if the task has failed, was cancelled or has expired.
    pub async fn wait(&self, task_id: &str) -> Result<Completed, Error> {
        loop {
            match Ended::of(self.poll(task_id, LONG_POLL_TIME).await?, self) {
                Some(Ended::Completed(task)) => return Ok(task),
                Some(Ended::Failed(task)) => return Err(Error::TaskFailed(task.into())),
                _ => {}
            }
        }
    }

    /// Waits for any number of tasks on four connections, also through outages, and returns each one as it ends.
    ///
    /// ```no_run
    /// # async fn collect(client: troika::Client, ids: Vec<String>) -> Result<(), troika::Error> {
    /// let mut waits = client.wait_many(ids);
    /// while let Some(ended) = waits.next().await? {
    ///     match ended {
    ///         troika::Ended::Completed(task) => task.save(&task.id).await?,
    ///         other => println!("{} is {}", other.id(), other.status()),
    ///     }
    /// }
    /// # Ok(()) }
    /// ```
    pub fn wait_many(&self, task_ids: impl IntoIterator<Item = impl Into<String>>) -> Waits {
        let mut waits = Waits::new(self.clone());
        for task_id in task_ids {
            waits.add(task_id);
        }
        waits
    }

    /// Returns the task when it has ended, or after `wait`.
    async fn poll(&self, task_id: &str, wait: Duration) -> Result<Task, Error> {
        let path = task_path(task_id, &format!("?wait={}", wait.as_secs()));
        self.channel.json_within(&Call { wait, ..Call::get(path, Expected::Task) }, Duration::MAX).await
    }

    /// Ends a task, and stops its prover.
    pub async fn cancel(&self, task_id: &str) -> Result<(), Error> {
        self.channel.json::<Value>(&Call::post(task_path(task_id, "/cancel"), "", Expected::Task)).await.map(drop)
    }

    /// Queues a task again that has failed, was cancelled or has expired.
    pub async fn retry(&self, task_id: &str) -> Result<(), Error> {
        self.channel.json::<Value>(&Call::post(task_path(task_id, "/retry"), "", Expected::Task)).await.map(drop)
    }

    /// Deletes a task that has ended, with its input and its result. Cancel an open task first.
    pub async fn delete(&self, task_id: &str) -> Result<(), Error> {
        let call = Call { method: reqwest::Method::DELETE, ..Call::get(task_path(task_id, ""), Expected::NoContent) };
        match self.channel.send(&call, self.channel.retry_for).await {
            // An earlier attempt has deleted the task, and its answer was lost.
            Err(problem) if problem.code == "task-not-found" && call.had_unknown_outcome.load(Ordering::Relaxed) => {
                Ok(())
            }
            outcome => Ok(outcome.map(drop)?),
        }
    }

    /// Sends the parts of a file that the cluster lacks. The cluster holds the file until something names it, for a day
    /// at most. A submission does this by itself.
    pub async fn upload(&self, path: impl AsRef<Path>) -> Result<File, Error> {
        self.upload_source(&Source::Path(path.as_ref().into())).await
    }

    /// Like [`Client::upload`], for bytes in memory.
    pub async fn upload_bytes(&self, content: impl Into<Vec<u8>>) -> Result<File, Error> {
        self.upload_source(&Source::Memory(content.into().into())).await
    }

    async fn upload_source(&self, source: &Source) -> Result<File, Error> {
        let content = source.describe().await?;
        Ok(File { id: Some(self.channel.upload(source, &content).await?), ..content })
    }

    /// Saves a file of the cluster, of which the id is enough. The path changes only once the hash is right.
    ///
    /// Only you can read a new file, and an existing one keeps its mode. A symbolic link stays, and its target is
    /// replaced. A pipe or a device gets the bytes from a temporary file.
    pub async fn download(&self, file: &File, path: impl AsRef<Path>) -> Result<(), Error> {
        self.channel.download(file, path.as_ref()).await
    }

    /// Reads a file of the cluster into memory, and checks its hash.
    pub async fn download_bytes(&self, file: &File) -> Result<Vec<u8>, Error> {
        self.channel.download_bytes(file).await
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
        Ok(self.channel.send(&any_call(method, path, body)?, self.channel.retry_for).await?.body)
    }
}

fn task_path(task_id: &str, rest: &str) -> String {
    format!("/api/v1/tasks/{}{rest}", segment(task_id))
}

fn any_call(method: &str, path: &str, body: &(impl Serialize + ?Sized)) -> Result<Call, Error> {
    let method = method.to_uppercase().parse().map_err(|_| Error::Config(format!("{method} is not an HTTP method")))?;
    if !path.starts_with('/') {
        return Err(Error::Config("the path must start with a slash".into()));
    }
    let body = Some(serde_json::to_vec(body)?).filter(|text| text != b"null").unwrap_or_default();
    Ok(Call { method, wait: SLOW_ROUTE_TIME, ..Call::post(path.into(), body, Expected::Anything) })
}

impl fmt::Debug for Client {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Client").finish_non_exhaustive()
    }
}

impl Completed {
    /// Saves a result that is a file, as [`Client::download`] does. Any other result becomes JSON with the task's id,
    /// the proof and what it states. snarkjs needs [`Task::proof`] and [`Task::public_inputs`] as two files instead.
    pub async fn save(&self, path: impl AsRef<Path>) -> Result<(), Error> {
        match self.result_file()? {
            Some(file) => self.client.download(&file, path).await,
            None => Ok(Target::create(path.as_ref()).await?.write(self.result_json()?).await?.keep().await?),
        }
    }

    /// Returns the bytes that [`Completed::save`] would write. They never touch this machine's disk.
    pub async fn bytes(&self) -> Result<Vec<u8>, Error> {
        match self.result_file()? {
            Some(file) => self.client.download_bytes(&file).await,
            None => self.result_json(),
        }
    }

    /// Fetches the arguments of the circuit's verifier contract, as a tuple of your types. The circuit needs a key on
    /// BN254. Each value is deserialized from a string with `0x`, as alloy's types are with its feature `serde`:
    ///
    /// | proof | `Arguments` for N public signals |
    /// |---|---|
    /// | Groth16 | `([U256; 2], [[U256; 2]; 2], [U256; 2], [U256; N])` |
    /// | PLONK | `([U256; 24], [U256; N])` |
    /// | FFLONK | `([B256; 24], [U256; N])` |
    /// | gnark's PLONK, or commitments | `(Bytes, Vec<U256>)` |
    ///
    /// serde fills arrays of up to 32 elements, so take more signals as a `Vec`.
    pub async fn calldata<Arguments: DeserializeOwned>(&self) -> Result<Arguments, Error> {
        let call = Call::get(task_path(&self.id, "/proof?file=calldata"), Expected::Calldata);
        let answer = self.client.channel.send(&call, self.client.channel.retry_for).await?;
        Ok(serde_json::from_value(calldata::parse(&answer.body).unwrap_or_default())?)
    }

    fn result_file(&self) -> Result<Option<File>, Error> {
        Ok(self.proof.get("file_id").map(|_| File::deserialize(&self.proof)).transpose()?)
    }

    fn result_json(&self) -> Result<Vec<u8>, Error> {
        let Task { id, circuit, proof, public_inputs, public_values, verified, .. } = &self.task;
        if verified.is_some() {
            let message = "only the task's owner and operators may read its result".into();
            return Err(Problem::new("not-owner", message, 0, false).into());
        }
        let mut result = json!({ "task_id": id, "circuit": circuit, "proof": proof, "public_inputs": public_inputs });
        if let Some(values) = public_values {
            result["public_values"] = json!(values);
        }
        Ok(serde_json::to_vec(&result)?)
    }
}

impl Deref for Completed {
    type Target = Task;

    fn deref(&self) -> &Task {
        &self.task
    }
}
