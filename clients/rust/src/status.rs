//! The statuses of a task. Use these constants to avoid typos such as `"canceled"`.

/// The task is waiting for its parents.
pub const BLOCKED: &str = "blocked";
/// The task is waiting for its delay to pass.
pub const SCHEDULED: &str = "scheduled";
/// The task is waiting for a worker, or for its next attempt.
pub const PENDING: &str = "pending";
/// A worker has received the task.
pub const ASSIGNED: &str = "assigned";
/// A worker has confirmed that it is running the task.
pub const IN_PROGRESS: &str = "in_progress";
/// The task has a result.
pub const COMPLETED: &str = "completed";
/// The task failed, and won't be retried automatically.
pub const FAILED: &str = "failed";
/// The task was canceled.
pub const CANCELLED: &str = "cancelled";
/// The task's deadline passed without a result.
pub const EXPIRED: &str = "expired";
/// The task doesn't exist. Only `Ended::status` reports this.
pub const NOT_FOUND: &str = "not-found";
