//! The builder for task submissions.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};

use super::source::Source;
use super::{File, finite};

/// A task to submit. Unset options use the cluster's defaults.
///
/// The submission fails if you attach two files with one name, or give two different values for a parent, a label,
/// `expect` or `sealed`.
///
/// This doesn't implement `Debug`, because the input may be private. Clone it if you need to submit it again.
///
/// ```
/// let request = troika::Request::default().file("trace", "trace.bin");
/// let urgent = request.clone().priority(50);
/// ```
#[derive(Clone)]
#[must_use]
pub struct Request {
    pub(super) fields: BTreeMap<&'static str, Box<RawValue>>,
    pub(super) sources: BTreeMap<String, Source>,
    extensions: BTreeMap<String, String>,
    pub(super) files: BTreeMap<String, File>,
    after: BTreeMap<String, String>,
    requires: BTreeMap<String, String>,
    tags: Vec<String>,
    /// The first mistake, which is reported when the request is submitted.
    pub(super) error: Option<String>,
}

impl Default for Request {
    /// Creates a request with an empty input, for a task that only has files, parents or a sealed envelope.
    fn default() -> Self {
        Self::new(&serde_json::Map::new())
    }
}

impl Request {
    /// Creates a request. `input` must serialize to a JSON object. Integers keep their full precision; use a `RawValue`
    /// for one that is too large for Rust's integer types. NaN or an infinity fails the submission.
    pub fn new(input: &(impl Serialize + ?Sized)) -> Self {
        let (fields, sources, extensions, files, after, requires, tags) = Default::default();
        Self { fields, sources, extensions, files, after, requires, tags, error: None }.set("input", input)
    }

    /// Attaches a local file, which is uploaded when you submit the task.
    pub fn file(self, name: impl Into<String>, path: impl Into<PathBuf>) -> Self {
        self.attach(name.into(), Source::Path(path.into()))
    }

    /// Attaches a file from memory, which is uploaded when you submit the task. It is never written to the local disk.
    pub fn file_bytes(self, name: impl Into<String>, content: impl Into<Vec<u8>>) -> Self {
        self.attach(name.into(), Source::Memory(content.into().into()))
    }

    /// Sets the extension that the prover sees for an attached file, such as `.json`. By default, a local file keeps
    /// its own extension, and a file from memory has none.
    pub fn extension(mut self, name: impl Into<String>, extension: impl Into<String>) -> Self {
        let name = name.into();
        let differs = replaces(&mut self.extensions, &name, extension.into());
        self.refuse_if(differs, &format!("the extension of {name}"))
    }

    /// Attaches a file that is already in the cluster, or is available at a URL.
    pub fn remote_file(mut self, name: impl Into<String>, file: File) -> Self {
        let name = name.into();
        let is_repeated = self.sources.contains_key(&name) | self.files.insert(name.clone(), file).is_some();
        self.refuse_if(is_repeated, &format!("the file {name}"))
    }

    /// Adds a parent task that must complete first. The prover receives its result as a file with this name.
    pub fn after(mut self, name: impl Into<String>, task_id: impl Into<String>) -> Self {
        let name = name.into();
        let differs = replaces(&mut self.after, &name, task_id.into());
        self.refuse_if(differs, &format!("the parent {name}"))
    }

    /// Specifies the public signals or program output that the proof must have.
    pub fn expect(self, values: &(impl Serialize + ?Sized)) -> Self {
        self.set_once("expect", values)
    }

    /// Attaches the task's full input, which you have encrypted with age and ASCII-armored. Put only public signals in
    /// the regular input. Local files and files from memory must be binary age files, or the submission fails.
    pub fn sealed(self, recipient: &str, envelope: &str) -> Self {
        self.set_once("sealed", &BTreeMap::from([("recipient", recipient), ("envelope", envelope)]))
    }

    /// Like [`Request::sealed`], but with a fingerprint, which lets the cluster recognize a task that you have sealed
    /// again.
    pub fn sealed_with_fingerprint(self, recipient: &str, envelope: &str, fingerprint: &str) -> Self {
        let fields = [("recipient", recipient), ("envelope", envelope), ("fingerprint", fingerprint)];
        self.set_once("sealed", &BTreeMap::from(fields))
    }

    /// Sets a display name, which is shown in task lists.
    pub fn name(self, name: &str) -> Self {
        self.set("name", name)
    }

    /// Sets the priority, from -100 to 100. Tasks with a higher priority are assigned first.
    pub fn priority(self, priority: i8) -> Self {
        self.set("priority", &priority)
    }

    /// Fails the task after this many failed attempts. Failures caused by the proving machine don't count.
    pub fn max_attempts(self, attempts: u8) -> Self {
        self.set("max_attempts", &attempts)
    }

    /// Limits the proving time of each attempt.
    pub fn max_runtime(self, limit: Duration) -> Self {
        self.set("max_runtime_ms", &limit.as_millis())
    }

    /// Adds a tag, which you can use to filter tasks.
    pub fn tag(mut self, tag: impl Into<String>) -> Self {
        self.tags.push(tag.into());
        self
    }

    /// Adds a label that the worker must have.
    pub fn requires(mut self, label: impl Into<String>, value: impl Into<String>) -> Self {
        let label = label.into();
        let differs = replaces(&mut self.requires, &label, value.into());
        self.refuse_if(differs, &format!("the label {label}"))
    }

    /// Keeps the task from being assigned until this delay has passed.
    pub fn delay(self, delay: Duration) -> Self {
        self.set("delay_ms", &delay.as_millis())
    }

    /// Sets when the task expires, as an RFC 3339 timestamp such as `2030-01-31T12:00:00Z`.
    pub fn deadline(self, time: &str) -> Self {
        self.set("deadline", time)
    }

    fn attach(mut self, name: String, source: Source) -> Self {
        let is_repeated = self.files.contains_key(&name) | self.sources.insert(name.clone(), source).is_some();
        self.refuse_if(is_repeated, &format!("the file {name}"))
    }

    fn set_once(mut self, field: &'static str, value: &(impl Serialize + ?Sized)) -> Self {
        let earlier = self.fields.remove(field);
        let request = self.set(field, value);
        let differs = earlier.zip(request.fields.get(field)).is_some_and(|(earlier, new)| earlier.get() != new.get());
        request.refuse_if(differs, field)
    }

    fn refuse_if(mut self, is_repeated: bool, what: &str) -> Self {
        if is_repeated {
            self.error.get_or_insert_with(|| format!("{what} is given twice, and one of them would be lost"));
        }
        self
    }

    pub(super) fn set(mut self, field: &'static str, value: &(impl Serialize + ?Sized)) -> Self {
        match finite::to_json(field, value) {
            Ok(raw) => drop(self.fields.insert(field, raw)),
            Err(error) => self.error = self.error.or(Some(error.to_string())),
        }
        self
    }

    pub(super) fn encode(mut self) -> serde_json::Result<Vec<u8>> {
        for (name, extension) in self.extensions {
            let missing = || {
                serde::ser::Error::custom(format!(
                    "the task has no file named {name}; add it before setting its extension"
                ))
            };
            self.files.get_mut(&name).ok_or_else(missing)?.extension = Some(extension);
        }
        for (field, is_empty, raw) in [
            ("files", self.files.is_empty(), to_raw_value(&self.files)?),
            ("after", self.after.is_empty(), to_raw_value(&self.after)?),
            ("requires", self.requires.is_empty(), to_raw_value(&self.requires)?),
            ("tags", self.tags.is_empty(), to_raw_value(&self.tags)?),
        ] {
            if !is_empty {
                self.fields.insert(field, raw);
            }
        }
        serde_json::to_vec(&self.fields)
    }
}

/// Inserts an entry, and reports whether it has replaced a different value.
fn replaces(entries: &mut BTreeMap<String, String>, name: &str, value: String) -> bool {
    entries.insert(name.into(), value.clone()).is_some_and(|earlier| earlier != value)
}
