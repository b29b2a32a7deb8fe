//! Makes a function a prover that keeps its keys loaded. Its entry in the provers file has `"job": "{job}"`.
//!
//! ```no_run
//! use troika::job::{self, Failure, Job};
//!
//! #[derive(serde::Deserialize)]
//! struct Block {
//!     number: u64,
//! }
//!
//! fn main() -> std::io::Result<()> {
//!     // Load the key here, once.
//!     job::serve(|job: Job<Block>| {
//!         if job.input.number == 0 {
//!             return Err(Failure::no_proof("the first block has no parent"));
//!         }
//!         let trace = std::fs::read(job.file("trace")?)?;
//!         job.progress(0.5);
//!         Ok(std::fs::write(job.output(), trace)?)
//!     })
//! }
//! ```

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::os::raw::c_int;
use std::panic::{self, AssertUnwindSafe};
use std::path::{Path, PathBuf};

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::Deserialize;

/// The line that the pool writes for `{job}`.
#[derive(Debug, Deserialize)]
struct Line {
    task_id: String,
    input: PathBuf,
    files: PathBuf,
    artifacts: BTreeMap<String, PathBuf>,
    output: PathBuf,
    proof: PathBuf,
    public: PathBuf,
}

/// One attempt at a task. The pool deletes the task's files when the attempt has ended.
#[derive(Debug)]
pub struct Job<Input = IgnoredAny> {
    /// The task's input. One that does not fit the type fails the task, as an input without a proof.
    ///
    /// Take numbers above 128 bits as `Box<RawValue>`, because `serde_json::Value` rounds them. An input that was given by its URL
    /// reads as `null`, and its bytes are at [`Job::input_path`].
    pub input: Input,
    line: Line,
}

impl<Input> Job<Input> {
    /// The id of the task.
    pub fn task_id(&self) -> &str {
        &self.line.task_id
    }

    /// The file with the task's input.
    pub fn input_path(&self) -> &Path {
        &self.line.input
    }

    /// A file of the task, or the result of its parent with this name. A task that lacks it has no proof.
    pub fn file(&self, name: &str) -> Result<PathBuf, Failure> {
        let path = self.line.files.join(name);
        path.try_exists()?.then_some(path).ok_or_else(|| Failure::no_proof(format!("the task has no file {name}")))
    }

    /// The folder with all files of the task and the results of its parents, by name.
    pub fn files(&self) -> &Path {
        &self.line.files
    }

    /// A file of the circuit, such as its proving key.
    pub fn artifact(&self, name: &str) -> Result<&Path, Failure> {
        let path = self.line.artifacts.get(name).map(PathBuf::as_path);
        path.ok_or_else(|| format!("the circuit has no file {name}").into())
    }

    /// Where to write the result of an external circuit, as a file or a folder.
    pub fn output(&self) -> &Path {
        &self.line.output
    }

    /// Where to write a proof that the cluster verifies. For a zkVM, the file has the whole result as a JSON object.
    pub fn proof(&self) -> &Path {
        &self.line.proof
    }

    /// Where to write the public signals of the proof.
    pub fn public(&self) -> &Path {
        &self.line.public
    }

    /// Shows clients how far the proof is, from 0 to 1.
    pub fn progress(&self, share: f64) {
        // The first line break ends an unfinished line, such as that of a progress bar.
        let line = format!("\nprogress {:.3}\n", share.clamp(0.0, 1.0));
        // A lost report must not fail the proof.
        let _ = io::stderr().write_all(line.as_bytes());
    }
}

/// Why an attempt has failed, and whose fault that is. Clients can read the message, so keep secrets out of it.
///
/// `?` makes one of any error, also of `anyhow` or `eyre`. Such a failure spends one of the task's attempts.
#[derive(Debug)]
pub struct Failure {
    message: String,
    exit: u8,
}

impl Failure {
    /// No machine can prove this input, so the task fails at once.
    pub fn no_proof(reason: impl fmt::Display) -> Self {
        Self::new(reason, 65)
    }

    /// This machine cannot prove the task. The task spends no attempt, and the pool starts the program anew.
    pub fn machine(reason: impl fmt::Display) -> Self {
        Self::new(reason, 71)
    }

    /// The cause will pass, as a lost connection does. The task spends no attempt.
    pub fn transient(reason: impl fmt::Display) -> Self {
        Self::new(reason, 75)
    }

    fn new(reason: impl fmt::Display, exit: u8) -> Self {
        let message = format!("{reason:#}");
        Self { message, exit }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.message)
    }
}

impl<E: Into<Box<dyn Error>>> From<E> for Failure {
    /// Keeps the causes, because the pool recognises a full disk or a lack of memory by their words.
    fn from(error: E) -> Self {
        let error: Box<dyn Error> = error.into();
        let causes = std::iter::successors(Some(error.as_ref()), |&cause| cause.source());
        let texts: Vec<String> = causes.map(ToString::to_string).collect();
        Self::new(texts.join(": "), 1)
    }
}

/// Calls `prove` for each task, until the pool closes stdin. The function writes its result to the paths of the [`Job`].
///
/// A panic fails only its attempt. From this call on, all that the process prints to stdout goes to stderr, and its stdin is empty.
/// Before the call, print no JSON object to stdout: the pool would take it for an answer.
///
/// # Errors
///
/// Fails if stdin or stdout breaks, or if the entry in the provers file does not have `"job": "{job}"`.
pub fn serve<Input, Prove>(mut prove: Prove) -> io::Result<()>
where
    Input: DeserializeOwned,
    Prove: FnMut(Job<Input>) -> Result<(), Failure>,
{
    let jobs = divert(io::stdin(), File::open("/dev/null")?)?;
    let mut answers = divert(io::stdout(), io::stderr())?;
    for text in BufReader::new(jobs).lines() {
        let line: Line = serde_json::from_str(&text?)
            .map_err(|_| io::Error::other(r#"the entry in the provers file must have "job": "{job}""#))?;
        let attempt = AssertUnwindSafe(|| {
            let input = read_input(&line.input)?;
            prove(Job { input, line })
        });
        let answer = match panic::catch_unwind(attempt).unwrap_or_else(|payload| Err(panicked(&*payload))) {
            Ok(()) => serde_json::json!({}),
            Err(Failure { message, exit }) => serde_json::json!({ "error": message, "exit": exit }),
        };
        // The first line break ends what the program may have printed before this call.
        answers.write_all(format!("\n{answer}\n").as_bytes())?;
    }
    Ok(())
}

fn read_input<Input: DeserializeOwned>(path: &Path) -> Result<Input, Failure> {
    let is_json = path.extension().is_some_and(|extension| extension == "json");
    let text = if is_json { fs::read(path)? } else { b"null".to_vec() };
    serde_json::from_slice(&text).map_err(|error| {
        // serde quotes the value before these words, and it may be a secret.
        let message = error.to_string();
        let reason = message.rfind("expected ").map_or(&*message, |start| &message[start..]);
        Failure::no_proof(format!("the input does not fit the prover: {reason}"))
    })
}

fn panicked(payload: &(dyn std::any::Any + Send)) -> Failure {
    let owned = payload.downcast_ref::<String>().map(String::as_str);
    let message = owned.or_else(|| payload.downcast_ref::<&str>().copied());
    Failure::new(format!("panic: {}", message.unwrap_or("no message")), 101)
}

/// Points a standard stream at `target`, also for C libraries and child processes. Returns what the stream was before.
fn divert(stream: impl AsFd, target: impl AsFd) -> io::Result<File> {
    extern "C" {
        fn dup2(from: c_int, to: c_int) -> c_int;
    }
    let before = stream.as_fd().try_clone_to_owned()?;
    // SAFETY: both descriptors are open, and `dup2` leaves them open.
    if unsafe { dup2(target.as_fd().as_raw_fd(), stream.as_fd().as_raw_fd()) } < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(before.into())
}
