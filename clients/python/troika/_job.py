"""Makes a function a prover that keeps its keys loaded."""

from __future__ import annotations

import asyncio
import errno
import json
import os
import sys
import traceback
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any


class NoProof(Exception):
    """No machine can prove this input, so the task fails at once."""


class MachineError(Exception):
    """This machine cannot prove the task. The task spends no attempt, and the pool starts the program anew."""


class TransientError(Exception):
    """The cause will pass, as a lost connection does. The task spends no attempt."""


@dataclass(frozen=True)
class Job:
    """One attempt at a task. The pool deletes the task's files when the attempt has ended.

    Attributes:
        input_path: The file with the task's input. It has other bytes than JSON if the input was given by its URL.
        files: The folder with the task's files and its parents' results, by name.
        artifacts: The circuit's files, by name.
        output: Where to write the result of an external circuit, as a file or a folder.
        proof: Where to write a proof that the cluster verifies. For a zkVM, the file has the whole result as a JSON
            object.
        public: Where to write the public signals of that proof.
    """

    task_id: str
    input_path: Path
    files: Path
    artifacts: Mapping[str, Path]
    output: Path
    proof: Path
    public: Path

    @cached_property
    def input(self) -> Any:
        """The task's input, or None if it was given by its URL. Integers keep all their digits."""
        return json.loads(self.input_path.read_bytes()) if self.input_path.suffix == ".json" else None

    def file(self, name: str) -> Path:
        """A file of the task, or the result of its parent with this name. A task that lacks it has no proof."""
        if not (self.files / name).exists():
            raise NoProof(f"the task has no file {name}")
        return self.files / name

    def progress(self, share: float) -> None:
        """Shows clients how far the proof is, from 0 to 1."""
        # The first line break ends an unfinished line, such as that of a progress bar.
        os.write(2, f"\nprogress {min(max(share, 0), 1):.3f}\n".encode())


def serve(prove: Callable[[Job], object]) -> None:
    """Calls `prove` for each task, until the pool closes stdin. Its entry in the provers file has `"job": "{job}"`.

    The function may be `async`, and writes its result to the paths of the `Job`. An exception fails only its attempt.
    Clients can read its message, so keep secrets out of it.

    From this call on, all that the process prints to stdout goes to stderr, and its stdin is empty. Before the call,
    print no JSON object to stdout: the pool would take it for an answer.
    """
    with open(os.dup(0), "rb") as jobs, open(os.dup(1), "wb") as answers:
        # The descriptors are replaced, so that this also holds for native libraries and child processes.
        with open(os.devnull, "rb") as empty:
            os.dup2(empty.fileno(), 0)
        os.dup2(2, 1)
        sys.stdout.flush()
        sys.stdout = sys.stderr
        for line in jobs:
            # The first line break ends what the program may have printed before this call.
            answers.write(f"\n{json.dumps(_answer(prove, _job_of(line)))}\n".encode())
            answers.flush()


def _job_of(line: bytes) -> Job:
    try:
        given = json.loads(line)
        artifacts = {name: Path(path) for name, path in given["artifacts"].items()}
        paths = {name: Path(given[name]) for name in ("files", "output", "proof", "public")}
        return Job(given["task_id"], Path(given["input"]), artifacts=artifacts, **paths)
    except (ValueError, KeyError, TypeError):
        raise SystemExit('the entry in the provers file must have "job": "{job}"') from None


def _answer(prove: Callable[[Job], object], job: Job) -> dict[str, object]:
    try:
        if asyncio.iscoroutine(outcome := prove(job)):
            asyncio.run(outcome)
    except (KeyboardInterrupt, SystemExit):
        raise
    except NoProof as error:
        return {"error": str(error) or "the input has no proof", "exit": 65}
    # The panic of a library in Rust is no Exception.
    except BaseException as error:
        traceback.print_exc()
        lacks_room = isinstance(error, MemoryError) or (
            isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.ENOMEM)
        )
        code = 71 if lacks_room or isinstance(error, MachineError) else 75 if isinstance(error, TransientError) else 1
        return {"error": f"{type(error).__name__}: {error}", "exit": code}
    return {}
