"""A client for Troika, the job queue for zero-knowledge proofs.

`Client` submits tasks and fetches their results. `serve` makes a function a prover of the pool.
"""

from ._client import Client, Options, Request, Result, Task
from ._errors import BatchError, Error, Refused, TaskFailed, Unavailable
from ._job import Job, MachineError, NoProof, TransientError, serve

__all__ = [
    "BatchError",
    "Client",
    "Error",
    "Job",
    "MachineError",
    "NoProof",
    "Options",
    "Refused",
    "Request",
    "Result",
    "Task",
    "TaskFailed",
    "TransientError",
    "Unavailable",
    "serve",
]
