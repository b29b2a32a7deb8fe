"""The statuses of a task."""

from typing import Final


class Status:
    """The statuses of a task, as plain strings. Use them to avoid typos such as `"canceled"`."""

    BLOCKED: Final = "blocked"
    SCHEDULED: Final = "scheduled"
    PENDING: Final = "pending"
    ASSIGNED: Final = "assigned"
    IN_PROGRESS: Final = "in_progress"
    COMPLETED: Final = "completed"
    FAILED: Final = "failed"
    CANCELLED: Final = "cancelled"
    EXPIRED: Final = "expired"
    # Only `wait_many` reports this, for a task that doesn't exist.
    NOT_FOUND: Final = "not-found"
