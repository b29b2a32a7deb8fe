//! The errors of the client.

use std::{fmt, io};

use serde::Deserialize;
use serde_json::{Map, Value};

use super::Task;

/// Why a call has failed.
#[derive(Debug)]
#[non_exhaustive]
pub enum Error {
    /// Troika has said no, and would say so again.
    Refused(Problem),
    /// There was no definite answer in time. The request may have had its effect, and it is safe to submit again.
    Unavailable(Problem),
    /// The task has failed, was cancelled or has expired.
    TaskFailed(Box<Task>),
    /// A local file could not be read or written.
    Io(io::Error),
    /// A value could not be written as JSON, or an answer does not fit its type.
    Json(serde_json::Error),
    /// An address, a token, a certificate, a method or a path cannot be used.
    Config(String),
}

/// What the cluster has answered, or why it has not.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct Problem {
    /// A code of the API, `unreachable` if no address has answered, or `unexpected-answer` for an answer that is not
    /// Troika's.
    pub code: String,
    /// A sentence for people.
    #[serde(rename = "detail")]
    pub message: String,
    /// The HTTP status, or 0.
    pub status: u16,
    /// Whether the same call may succeed later.
    pub retryable: bool,
    /// Finds the request in the cluster's log.
    pub request_id: Option<String>,
    /// Each invalid field of the request. The message names only the first one.
    #[serde(default)]
    pub errors: Vec<FieldError>,
    /// The other fields of the cluster's answer, such as `tasks` of `file-in-use`.
    #[serde(flatten)]
    pub extra: Box<Map<String, Value>>,
}

/// An invalid field of a request.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct FieldError {
    /// Where the field is in the body, as a JSON pointer like `/input/block`.
    pub pointer: String,
    /// What is wrong with the field.
    pub detail: String,
}

impl Problem {
    pub(super) fn new(code: &str, message: String, status: u16, retryable: bool) -> Self {
        Self {
            code: code.into(),
            message,
            status,
            retryable,
            request_id: None,
            errors: Vec::new(),
            extra: Box::default(),
        }
    }

    pub(super) fn is_refusal(&self) -> bool {
        !self.retryable && !matches!(&*self.code, "unreachable" | "unexpected-answer")
    }

    pub(super) fn leaves_outcome_unknown(&self) -> bool {
        matches!(&*self.code, "unreachable" | "unexpected-answer" | "commit-outcome-unknown")
    }
}

impl Error {
    /// The code of the [`Problem`], or the status of the task that has failed.
    pub fn code(&self) -> Option<&str> {
        match self {
            Self::Refused(problem) | Self::Unavailable(problem) => Some(&problem.code),
            Self::TaskFailed(task) => Some(&task.status),
            _ => None,
        }
    }

    /// What the cluster has answered, or why it has not.
    pub fn problem(&self) -> Option<&Problem> {
        match self {
            Self::Refused(problem) | Self::Unavailable(problem) => Some(problem),
            _ => None,
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.code, self.message)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(problem) | Self::Unavailable(problem) => problem.fmt(formatter),
            Self::TaskFailed(task) => {
                let reason = task.error.as_deref().unwrap_or("it finished without a result");
                write!(formatter, "{}: task {}: {reason}", task.status, task.id)
            }
            Self::Io(error) => error.fmt(formatter),
            Self::Json(error) => error.fmt(formatter),
            Self::Config(message) => formatter.write_str(message),
        }
    }
}

impl std::error::Error for Error {}

impl From<Problem> for Error {
    fn from(problem: Problem) -> Self {
        if problem.is_refusal() {
            Self::Refused(problem)
        } else {
            Self::Unavailable(problem)
        }
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl From<serde_json::Error> for Error {
    fn from(error: serde_json::Error) -> Self {
        Self::Json(error)
    }
}
