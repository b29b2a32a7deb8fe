//! Makes a function a prover that keeps its keys loaded. Its entry in the provers file has `"job": "{job}"`
//! and `"strict": true`.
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
use std::env;
use std::error::Error;
use std::fmt;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::os::raw::c_int;
use std::os::unix::process::ExitStatusExt;
use std::panic::{self, AssertUnwindSafe};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Deserializer, Serialize};

const NO_PROOF: i32 = 65;
/// The pool limits the length of an answer, so a message keeps only this many bytes of each end.
const MESSAGE_END_BYTES: usize = 4_000;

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
    program_vkey: Option<String>,
    #[serde(default, deserialize_with = "known_expect")]
    expect: Option<Expect>,
}

/// A later pool may know further conditions.
fn known_expect<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Expect>, D::Error> {
    Ok(serde_json::from_value(serde_json::Value::deserialize(deserializer)?).ok())
}

/// A task's condition on the public values of a zkVM, in hexadecimal with `0x`.
///
/// The cluster refuses a proof that misses the condition, so a prover can check it first and save the proof.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq)]
#[serde(rename_all = "lowercase")]
pub enum Expect {
    /// The hash of the public values.
    Sha256(String),
    /// What the public values begin with.
    Prefix(String),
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

impl<Input: DeserializeOwned> Job<Input> {
    /// Makes a job for a unit test of a prover, from the task's input as JSON. Write the task's files into [`Job::files`].
    ///
    /// The results go to `output`, `proof.json` and `public.json` in `directory`.
    ///
    /// ```
    /// use troika::job::{Failure, Job};
    ///
    /// fn prove(job: Job<Vec<u8>>) -> Result<(), Failure> {
    ///     Ok(std::fs::write(job.output(), &job.input)?)
    /// }
    ///
    /// let directory = std::env::temp_dir().join(format!("prover-{}", std::process::id()));
    /// prove(Job::for_test(&directory, "[1, 2]")?)?;
    /// assert_eq!(std::fs::read(directory.join("output"))?, [1, 2]);
    /// std::fs::remove_dir_all(directory)?;
    /// # Ok::<(), Failure>(())
    /// ```
    pub fn for_test(directory: impl AsRef<Path>, input_json: impl fmt::Display) -> Result<Self, Failure> {
        let directory = directory.as_ref();
        let line = Line {
            task_id: "test".into(),
            input: directory.join("input.json"),
            files: directory.join("files"),
            artifacts: BTreeMap::new(),
            output: directory.join("output"),
            proof: directory.join("proof.json"),
            public: directory.join("public.json"),
            program_vkey: None,
            expect: None,
        };
        fs::create_dir_all(&line.files)?;
        fs::write(&line.input, input_json.to_string())?;
        Ok(Self { input: read_input(&line.input)?, line })
    }
}

impl<Input> Job<Input> {
    /// Gives the job of a test a file of the circuit.
    pub fn with_artifact(mut self, name: impl Into<String>, path: impl Into<PathBuf>) -> Self {
        self.line.artifacts.insert(name.into(), path.into());
        self
    }

    /// Gives the job of a test a [`Job::program_vkey`].
    pub fn with_program_vkey(mut self, key: impl Into<String>) -> Self {
        self.line.program_vkey = Some(key.into());
        self
    }

    /// Gives the job of a test a [`Job::expect`].
    pub fn with_expect(mut self, expect: Expect) -> Self {
        self.line.expect = Some(expect);
        self
    }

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
        path.try_exists()?
            .then_some(path)
            .ok_or_else(|| Failure::no_proof(format!("the task has no file named {name}")))
    }

    /// The folder with all files of the task and the results of its parents, by name.
    pub fn files(&self) -> &Path {
        &self.line.files
    }

    /// A file of the circuit, such as its proving key.
    pub fn artifact(&self, name: &str) -> Result<&Path, Failure> {
        let path = self.line.artifacts.get(name).map(PathBuf::as_path);
        path.ok_or_else(|| format!("the circuit has no file named {name}").into())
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

    /// The key of the zkVM program that the circuit is registered with, as `0x…`. A pool before 0.6.0 names none.
    pub fn program_vkey(&self) -> Option<&str> {
        self.line.program_vkey.as_deref()
    }

    /// The task's condition on the public values of a zkVM. A pool before 0.6.0 names none.
    pub fn expect(&self) -> Option<&Expect> {
        self.line.expect.as_ref()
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
/// `?` makes one of an error, also of `anyhow` or `eyre`. Such a failure spends one of the task's attempts. Only a
/// `Box<dyn Error + Send + Sync>` needs [`Failure::other`]. For the opposite direction, see [`Failure::into_error`].
#[derive(Debug)]
pub struct Failure {
    message: String,
    verdict: Verdict,
}

/// The fields of the answer that say whose fault a failure is.
#[derive(Clone, Debug, Serialize)]
struct Verdict {
    /// Negative for a signal.
    exit: i32,
    /// The prover's own key, if that is not the circuit's.
    #[serde(skip_serializing_if = "Option::is_none")]
    program_vkey: Option<String>,
}

impl Failure {
    /// No machine can prove this input, so the task fails at once.
    pub fn no_proof(reason: impl fmt::Display) -> Self {
        Self::new(reason, NO_PROOF)
    }

    /// This machine cannot prove the task. The task spends no attempt, and the pool starts the program anew.
    pub fn machine(reason: impl fmt::Display) -> Self {
        Self::new(reason, 71)
    }

    /// The cause will pass, as a lost connection does. The task spends no attempt.
    pub fn transient(reason: impl fmt::Display) -> Self {
        Self::new(reason, 75)
    }

    /// This prover has another program than [`Job::program_vkey`] names. The task spends no attempt, and the pool pauses the circuit.
    pub fn other_program(own_key: impl fmt::Display, circuit_key: impl fmt::Display) -> Self {
        let mut failure = Self::transient(format!(
            "this prover's program has the key {own_key}, but the circuit's program_vkey is {circuit_key}"
        ));
        failure.verdict.program_vkey = Some(own_key.to_string());
        failure
    }

    /// Does what `?` does, for a `Box<dyn Error + Send + Sync>`: write `.map_err(Failure::other)?`.
    pub fn other(error: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self::from(error.into() as Box<dyn Error>)
    }

    /// Makes an [`Error`], for a function that returns `anyhow::Result`: write `job.file("trace").map_err(Failure::into_error)?`.
    ///
    /// When `?` makes a failure of that error again, it still says whose fault it is. `Failure` cannot be an `Error` itself,
    /// because Rust would then not let `?` convert other errors.
    pub fn into_error(self) -> impl Error + Send + Sync + 'static {
        AsError(self)
    }

    /// Whether the task fails at once, as after [`Failure::no_proof`].
    pub fn is_no_proof(&self) -> bool {
        self.verdict.exit == NO_PROOF
    }

    fn new(reason: impl fmt::Display, exit: i32) -> Self {
        Self { message: format!("{reason:#}"), verdict: Verdict { exit, program_vkey: None } }
    }

    fn into_answer(self) -> serde_json::Value {
        let mut answer = serde_json::json!(self.verdict);
        answer["error"] = shortened(self.message).into();
        answer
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
        let verdict = causes.clone().find_map(|cause| cause.downcast_ref::<Verdict>().cloned());
        let texts: Vec<String> = causes.filter(|cause| !cause.is::<Verdict>()).map(ToString::to_string).collect();
        Self { message: texts.join(": "), verdict: verdict.unwrap_or(Verdict { exit: 1, program_vkey: None }) }
    }
}

impl From<Failure> for Box<dyn Error + Send + Sync> {
    fn from(failure: Failure) -> Self {
        Box::new(failure.into_error())
    }
}

/// Its source is the verdict, because `anyhow` hides the type of an outermost error, but not that of a source.
#[derive(Debug)]
struct AsError(Failure);

impl fmt::Display for AsError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

impl Error for AsError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(&self.0.verdict)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "exit code {}", self.exit)
    }
}

impl Error for Verdict {}

/// Fails unless a child process has succeeded: `job::check_exit(Command::new("prover").status())?`.
///
/// Let the child inherit stderr, as `status` does. The pool then judges the failure as if it had run that program itself, except
/// that only [`Failure::no_proof`] fails a task at once.
pub fn check_exit(status: io::Result<ExitStatus>) -> Result<(), Failure> {
    // A shell gives this code to a program that it cannot start, and the pool blames the machine for it.
    let status = status.map_err(|error| Failure::new(format!("a child process failed to start: {error}"), 127))?;
    if status.success() {
        return Ok(());
    }
    // Another program may mean something else by 65, which would fail the task for good.
    let exit = status.signal().map(|signal| -signal).or(status.code().filter(|&code| code != NO_PROOF));
    Err(Failure::new(format!("a child process failed with {status}"), exit.unwrap_or(1)))
}

/// Calls `prove` for each task, until the pool closes stdin. The function writes its result to the paths of the [`Job`].
///
/// A panic fails only its attempt. The working directory is restored after each job.
///
/// From this call on, all that the process prints to stdout goes to stderr, and its stdin is empty.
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
    let home = env::current_dir().unwrap_or_default();
    for text in BufReader::new(jobs).lines() {
        let line: Line = serde_json::from_str(&text?)
            .map_err(|_| io::Error::other(r#"this prover's entry in the provers file must include "job": "{job}""#))?;
        let attempt = AssertUnwindSafe(|| {
            let input = read_input(&line.input)?;
            prove(Job { input, line })
        });
        let answer = match panic::catch_unwind(attempt).unwrap_or_else(|payload| Err(panicked(&*payload))) {
            Ok(()) => serde_json::json!({}),
            Err(failure) => failure.into_answer(),
        };
        // The pool deletes the task's folder. If the first directory is gone too, the answer still holds.
        let _ = env::set_current_dir(&home);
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
        Failure::no_proof(format!("the input doesn't match the prover's input type: {reason}"))
    })
}

fn shortened(message: String) -> String {
    if message.len() <= 2 * MESSAGE_END_BYTES {
        return message;
    }
    let bytes = message.as_bytes();
    let [first, last] = [&bytes[..MESSAGE_END_BYTES], &bytes[bytes.len() - MESSAGE_END_BYTES..]];
    format!("{} … {}", String::from_utf8_lossy(first), String::from_utf8_lossy(last))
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
