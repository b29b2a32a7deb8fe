//! A task to submit.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde::Serialize;
use serde_json::value::{to_raw_value, RawValue};

use super::source::Source;
use super::File;

/// A task to submit. An option that is not set has the cluster's default.
///
/// It does not implement `Debug`, because its input may be a secret. Clone it to submit it again.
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
    /// Why a value could not be written as JSON. The submission returns this.
    pub(super) error: Option<String>,
}

impl Default for Request {
    /// A task with an empty input, as one with only files, parents or an envelope has it.
    fn default() -> Self {
        Self::new(&serde_json::Map::new())
    }
}

impl Request {
    /// The input must become a JSON object. Integers keep all their digits, and so does a `RawValue` with a larger one.
    pub fn new(input: &(impl Serialize + ?Sized)) -> Self {
        let (fields, sources, extensions, files, after, requires, tags) = Default::default();
        Self { fields, sources, extensions, files, after, requires, tags, error: None }.set("input", input)
    }

    /// Gives the task a file, which the submission uploads.
    pub fn file(mut self, name: impl Into<String>, path: impl Into<PathBuf>) -> Self {
        self.sources.insert(name.into(), Source::Path(path.into()));
        self
    }

    /// Gives the task a file from memory, which the submission uploads. It never touches this machine's disk.
    pub fn file_bytes(mut self, name: impl Into<String>, content: impl Into<Vec<u8>>) -> Self {
        self.sources.insert(name.into(), Source::Memory(content.into().into()));
        self
    }

    /// Sets how the path of the task's file with this name ends for a prover, like `.json`. A file from a path has that
    /// path's extension by default, and one from memory has none.
    pub fn extension(mut self, name: impl Into<String>, extension: impl Into<String>) -> Self {
        self.extensions.insert(name.into(), extension.into());
        self
    }

    /// Gives the task a file that is in the cluster already, or at a URL.
    pub fn remote_file(mut self, name: impl Into<String>, file: File) -> Self {
        self.files.insert(name.into(), file);
        self
    }

    /// Lets the task wait for a parent. The prover gets its result as a file of this name.
    pub fn after(mut self, name: impl Into<String>, task_id: impl Into<String>) -> Self {
        self.after.insert(name.into(), task_id.into());
        self
    }

    /// Pins values that the proof must state.
    pub fn expect(self, values: &(impl Serialize + ?Sized)) -> Self {
        self.set("expect", values)
    }

    /// Passes on an envelope that you have encrypted with age, in its armored form. The input then has only public
    /// signals.
    pub fn sealed(self, recipient: &str, envelope: &str) -> Self {
        self.set("sealed", &BTreeMap::from([("recipient", recipient), ("envelope", envelope)]))
    }

    /// A name for people, which lists of tasks show.
    pub fn name(self, name: &str) -> Self {
        self.set("name", name)
    }

    /// From -100 to 100. Tasks with a higher priority are assigned first.
    pub fn priority(self, priority: i8) -> Self {
        self.set("priority", &priority)
    }

    /// The task fails after this many failures of its own.
    pub fn max_attempts(self, attempts: u8) -> Self {
        self.set("max_attempts", &attempts)
    }

    /// An attempt that proves for longer fails.
    pub fn max_runtime(self, limit: Duration) -> Self {
        self.set("max_runtime_ms", &limit.as_millis())
    }

    /// Adds a word by which tasks can be filtered.
    pub fn tag(mut self, tag: impl Into<String>) -> Self {
        self.tags.push(tag.into());
        self
    }

    /// Adds a label that the worker must have.
    pub fn requires(mut self, label: impl Into<String>, value: impl Into<String>) -> Self {
        self.requires.insert(label.into(), value.into());
        self
    }

    /// No worker takes the task before this time has passed.
    pub fn delay(self, delay: Duration) -> Self {
        self.set("delay_ms", &delay.as_millis())
    }

    /// The task expires at this time, like `2030-01-31T12:00:00Z` (RFC 3339).
    pub fn deadline(self, time: &str) -> Self {
        self.set("deadline", time)
    }

    pub(super) fn set(mut self, field: &'static str, value: &(impl Serialize + ?Sized)) -> Self {
        match to_raw_value(value) {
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
