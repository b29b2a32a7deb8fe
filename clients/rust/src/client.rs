//! Submits tasks, waits for them, and saves their results.

mod address;
mod answer;
mod calldata;
mod channel;
mod config;
mod connection_errors;
mod error;
mod files;
mod finite;
mod holds;
mod list;
mod request;
mod source;
mod submit;
mod target;
mod task;
mod waits;

use std::fmt;
use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use address::Call;
pub use address::STALL_MS;
use answer::Expected;
use channel::{Channel, segment};
pub use config::Config;
pub use error::{Error, FieldError, Problem};
pub use files::File;
use holds::Holds;
pub use list::{Filter, Page, Tasks};
pub use request::Request;
use source::Source;
pub use submit::Submission;
use target::Target;
pub use task::{Task, Waiting};
pub use waits::{Adder, Ended, Waits};

const LONG_POLL_TIME: Duration = Duration::from_secs(25);
/// Extra timeout for the slowest routes, such as removing a replica.
const SLOW_ROUTE_TIME: Duration = Duration::from_secs(50);

/// A client for a Troika cluster. Clones share the same connections, and warnings are logged through the `log` crate.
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

/// A [`Task`] that completed successfully, with methods for fetching its result.
#[derive(Clone, Debug)]
pub struct Completed {
    task: Task,
    client: Client,
}

impl Client {
    /// Validates `config` and creates a client, without contacting the cluster.
    pub fn new(config: Config) -> Result<Self, Error> {
        Ok(Self { channel: Arc::new(Channel::new(&config)?) })
    }

    /// Creates a client from the same environment variables as the CLI. See [`Config::from_env`] for the list.
    pub fn from_env() -> Result<Self, Error> {
        Self::new(Config::from_env())
    }

    /// Uploads a task's files, submits the task, and returns its ID. If an identical task already exists, returns that
    /// task's ID instead.
    ///
    /// If you drop the future, a background task releases the files that it uploaded, as long as the runtime is running.
    pub async fn submit(&self, circuit: &str, request: Request) -> Result<String, Error> {
        Ok(self.submit_detailed(circuit, request).await?.id)
    }

    /// Like [`Client::submit`], but also reports whether the task already existed.
    pub async fn submit_detailed(&self, circuit: &str, request: Request) -> Result<Submission, Error> {
        self.channel.submit(circuit, request).await
    }

    /// Submits any number of tasks, and returns an ID or an error for each, in the same order.
    ///
    /// If a file can't be uploaded, the entire call fails and no tasks are submitted.
    pub async fn batch(
        &self,
        circuit: &str,
        requests: impl IntoIterator<Item = Request>,
    ) -> Result<Vec<Result<String, Error>>, Error> {
        let outcomes = self.batch_detailed(circuit, requests).await?;
        Ok(outcomes.into_iter().map(|outcome| outcome.map(|submission| submission.id)).collect())
    }

    /// Like [`Client::batch`], but also reports whether each task already existed.
    pub async fn batch_detailed(
        &self,
        circuit: &str,
        requests: impl IntoIterator<Item = Request>,
    ) -> Result<Vec<Result<Submission, Error>>, Error> {
        let requests = requests.into_iter().map(|request| request.set("circuit", circuit)).collect();
        self.channel.batch(requests).await
    }

    /// Returns a task's current state.
    pub async fn get(&self, task_id: &str) -> Result<Task, Error> {
        Ok(Task::from_json(self.channel.json(&Call::get(task_path(task_id, ""), Expected::Task)).await?)?)
    }

    /// Lists the matching tasks, newest first, fetching pages on demand. Use [`Client::wait`] to get a listed task's
    /// result.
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

    /// Returns a single page of [`Client::list`], which is useful if you expose pagination to your own users.
    pub async fn page(&self, filter: &Filter) -> Result<Page, Error> {
        self.channel.page(filter).await
    }

    /// Waits for a task's result, retrying through outages. To limit the wait, use `tokio::time::timeout`, which
    /// doesn't cancel the task.
    ///
    /// # Errors
    ///
    /// Returns [`Error::TaskFailed`] if the task failed, was canceled or expired.
    pub async fn wait(&self, task_id: &str) -> Result<Completed, Error> {
        loop {
            match Ended::of(self.poll(task_id, LONG_POLL_TIME).await?, self) {
                Some(Ended::Completed(task)) => return Ok(task),
                Some(Ended::Failed(task)) => return Err(Error::TaskFailed(task.into())),
                _ => {}
            }
        }
    }

    /// Waits for any number of tasks, and returns each one as it finishes. Uses at most four connections, and retries
    /// through outages.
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

    /// Returns the task once it finishes, or its current state after `wait`.
    async fn poll(&self, task_id: &str, wait: Duration) -> Result<Task, Error> {
        let path = task_path(task_id, &format!("?wait={}", wait.as_secs()));
        let call = Call { wait, ..Call::get(path, Expected::Task) };
        Ok(Task::from_json(self.channel.json_within(&call, Duration::MAX).await?)?)
    }

    /// Cancels a task and stops its prover.
    pub async fn cancel(&self, task_id: &str) -> Result<(), Error> {
        self.channel.json::<Value>(&Call::post(task_path(task_id, "/cancel"), "", Expected::Task)).await.map(drop)
    }

    /// Requeues a failed, canceled or expired task.
    pub async fn retry(&self, task_id: &str) -> Result<(), Error> {
        self.channel.json::<Value>(&Call::post(task_path(task_id, "/retry"), "", Expected::Task)).await.map(drop)
    }

    /// Deletes a finished task, including its input and result. To delete an unfinished task, cancel it first.
    pub async fn delete(&self, task_id: &str) -> Result<(), Error> {
        let call = Call { method: reqwest::Method::DELETE, ..Call::get(task_path(task_id, ""), Expected::NoContent) };
        match self.channel.send(&call, self.channel.retry_for).await {
            // Assume that an earlier attempt deleted the task, and that its response was lost.
            Err(problem) if problem.code == "task-not-found" && call.had_unknown_outcome.load(Ordering::Relaxed) => {
                Ok(())
            }
            outcome => Ok(outcome.map(drop)?),
        }
    }

    /// Uploads a file, skipping any parts that the cluster already has. The cluster holds the file for up to a day,
    /// until a task or circuit uses it. Submitting a task uploads its files automatically.
    pub async fn upload(&self, path: impl AsRef<Path>) -> Result<File, Error> {
        self.upload_source(&Source::Path(path.as_ref().into())).await
    }

    /// Like [`Client::upload`], but uploads content from memory.
    pub async fn upload_bytes(&self, content: impl Into<Vec<u8>>) -> Result<File, Error> {
        self.upload_source(&Source::Memory(content.into().into())).await
    }

    async fn upload_source(&self, source: &Source) -> Result<File, Error> {
        let content = source.describe().await?;
        let mut holds = Holds::new(&self.channel, 1);
        let outcome = self.channel.upload(source, &content, &mut holds.items[0]).await;
        holds.settle(outcome).await
    }

    /// Saves a file from the cluster to `path`. Only the file's ID is required. Nothing is written to `path` until the
    /// hash has been verified.
    ///
    /// A new file is readable only by its owner, and an existing file keeps its permissions. Symbolic links are
    /// followed. If `path` is a pipe or a device, the download is staged in a temporary file.
    pub async fn download(&self, file: &File, path: impl AsRef<Path>) -> Result<(), Error> {
        self.channel.download(file, path.as_ref()).await
    }

    /// Downloads a file into memory and verifies its hash.
    pub async fn download_bytes(&self, file: &File) -> Result<Vec<u8>, Error> {
        self.channel.download_bytes(file).await
    }

    /// Calls any API route that returns JSON, with the same retries and failover as the other methods.
    ///
    /// Pass `&()` to send no body. An empty response deserializes as `()`. To keep large numbers exact, deserialize
    /// into `Box<RawValue>`.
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

    /// Like [`Client::call`], but returns the raw response body.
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
    let json = finite::to_json("body", body)?;
    let body = if json.get() == "null" { Vec::new() } else { json.get().into() };
    Ok(Call { method, wait: SLOW_ROUTE_TIME, ..Call::post(path.into(), body, Expected::Anything) })
}

impl fmt::Debug for Client {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Client").finish_non_exhaustive()
    }
}

impl Completed {
    /// Saves the result to `path`.
    ///
    /// If the result is a file, this behaves like [`Client::download`]. Otherwise, it writes a JSON object with the
    /// task's ID, proof and public values. For snarkjs, write [`Task::proof`] and [`Task::public_inputs`] to separate
    /// files instead.
    pub async fn save(&self, path: impl AsRef<Path>) -> Result<(), Error> {
        match self.result_file()? {
            Some(file) => self.client.download(&file, path).await,
            None => Ok(Target::create(path.as_ref()).await?.write(self.result_json()?).await?.keep().await?),
        }
    }

    /// Returns the bytes that [`Completed::save`] would write, without writing anything to disk.
    pub async fn bytes(&self) -> Result<Vec<u8>, Error> {
        match self.result_file()? {
            Some(file) => self.client.download_bytes(&file).await,
            None => self.result_json(),
        }
    }

    /// Fetches the arguments for the circuit's verifier contract, as a tuple of types that you choose. Each value
    /// is deserialized from a 0x-prefixed hex string, which works with alloy's types if you enable its `serde` feature:
    ///
    /// | proof | `Arguments` for N public signals |
    /// |---|---|
    /// | Groth16 on BLS12-381 | `([U256; 4], [U256; 8], [U256; 4], [U256; N])` |
    /// | Groth16 on BN254 | `([U256; 2], [[U256; 2]; 2], [U256; 2], [U256; N])` |
    /// | PLONK on BLS12-381 | `(Vec<U256>, [U256; N])` |
    /// | PLONK on BN254 | `([U256; 24], [U256; N])` |
    /// | FFLONK on BLS12-381 | `([B256; 32], [U256; N])` |
    /// | FFLONK on BN254 | `([B256; 24], [U256; N])` |
    /// | gnark's PLONK, or commitments | `(Bytes, Vec<U256>)` |
    /// | Noir, with an `evm` target | `(Bytes, Vec<B256>)` |
    ///
    /// serde only supports arrays of up to 32 elements, so use a `Vec` for more signals, and for the 42 words of PLONK
    /// on BLS12-381. `try_into` converts it to the array that the contract takes.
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
