"""A client for Troika, the job queue for zero-knowledge proofs.

    client = troika.Client.from_env()
    result = client.submit("preimage", {"preimage": ["7", "8"]}).wait()

For details on any of these names, use `help`, as in `help(troika.Client)`:

    Client, AsyncClient      blocking and asyncio clients that submit, list and wait for tasks
    Options, Request         a task's options, and one item in a batch
    Filters                  the filters that `list` accepts
    Task, Result             a submitted task, and its result
    Status                   constants for a task's statuses
    Waits, Ended             the iterable that `wait_many` returns, and its items
    Error                    the base class of Refused, Unavailable, TaskFailed and BatchError
    serve, Job, Expect       run a function as a prover in a pool
    NoProof, MachineError, TransientError, OtherProgram
                             the exceptions that a prover can raise

AsyncClient returns AsyncTask, AsyncResult, AsyncWaits and AsyncEnded.
"""

# `as` marks a name as public. With `__all__`, help(troika) would print a thousand lines of inherited methods.
from ._async_client import AsyncClient as AsyncClient
from ._async_client import AsyncEnded as AsyncEnded
from ._async_client import AsyncResult as AsyncResult
from ._async_client import AsyncTask as AsyncTask
from ._async_client import AsyncWaits as AsyncWaits
from ._client import Client as Client
from ._client import Ended as Ended
from ._client import Result as Result
from ._client import Task as Task
from ._client import Waits as Waits
from ._errors import BatchError as BatchError
from ._errors import Error as Error
from ._errors import Refused as Refused
from ._errors import TaskFailed as TaskFailed
from ._errors import Unavailable as Unavailable
from ._job import Expect as Expect
from ._job import Job as Job
from ._job import MachineError as MachineError
from ._job import NoProof as NoProof
from ._job import OtherProgram as OtherProgram
from ._job import TransientError as TransientError
from ._job import serve as serve
from ._requests import Options as Options
from ._requests import Request as Request
from ._status import Status as Status
from ._tasks import Filters as Filters
