//! The client's error types.

use std::{fmt, io};

use serde::Deserialize;
use serde_json::{Map, Value};

use super::Task;

/// The error returned by the client's methods.
#[derive(Debug)]
#[non_exhaustive]
pub enum Error {
    /// The request was rejected. Retrying it unchanged won't help.
    Refused(Problem),
    /// The cluster was unreachable or temporarily unavailable, or something other than Troika responded. The request
    /// may still have taken effect. It is safe to resubmit a task.
    Unavailable(Problem),
    /// The task failed, was canceled or expired.
    TaskFailed(Box<Task>),
    /// A local file could not be read or written, or isn't encrypted although its task is sealed.
    Io(io::Error),
    /// A value couldn't be serialized as JSON, or a response didn't match the expected type.
    Json(serde_json::Error),
    /// An address, token, certificate, HTTP method or path is invalid.
    Config(String),
}

/// The details of an API error, or of a failure to reach the cluster.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct Problem {
    /// An API error code, `unreachable` if no address responded, or `unexpected-answer` if the response didn't come
    /// from Troika.
    pub code: String,
    /// A human-readable description.
    #[serde(rename = "detail")]
    pub message: String,
    /// The HTTP status, or 0 if there is none.
    pub status: u16,
    /// Whether the same call may succeed later.
    pub retryable: bool,
    /// The ID under which the request appears in the cluster's logs.
    pub request_id: Option<String>,
    /// The request's invalid fields. `message` only mentions the first.
    #[serde(default)]
    pub errors: Vec<FieldError>,
    /// Any other fields in the response, such as `tasks` for `file-in-use`.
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
        matches!(&*self.code, "unreachable" | "unexpected-answer" | "commit-outcome-unknown" | "internal")
    }
}

impl Error {
    /// Returns the [`Problem`]'s code, or the task's status for [`Error::TaskFailed`].
    pub fn code(&self) -> Option<&str> {
        match self {
            Self::Refused(problem) | Self::Unavailable(problem) => Some(&problem.code),
            Self::TaskFailed(task) => Some(&task.status),
            _ => None,
        }
    }

    /// Returns the details of an [`Error::Refused`] or [`Error::Unavailable`].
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
        if problem.is_refusal() { Self::Refused(problem) } else { Self::Unavailable(problem) }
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
