"""A client for Troika, the job queue for zero-knowledge proofs.

`Client` submits tasks and fetches their results. `serve` makes a function a prover of the pool.
"""

from ._client import Client, Options, Request, Result, Task
from ._errors import BatchError, Error, Refused, TaskFailed, Unavailable
from ._job import Expect, Job, MachineError, NoProof, OtherProgram, TransientError, serve

__all__ = [
    "BatchError",
    "Client",
    "Error",
    "Expect",
    "Job",
    "MachineError",
    "NoProof",
    "Options",
    "OtherProgram",
    "Refused",
    "Request",
    "Result",
    "Task",
    "TaskFailed",
    "TransientError",
    "Unavailable",
    "serve",
]
