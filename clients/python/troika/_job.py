"""Makes a function a prover that keeps its keys loaded."""

from __future__ import annotations

import asyncio
import errno
import inspect
import json
import os
import stat
import sys
import traceback
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from subprocess import CalledProcessError, TimeoutExpired
from typing import Any

_NO_PROOF = 65
# The pool limits the length of an answer, so a message keeps only this many characters of each end.
_MESSAGE_END_LENGTH = 4_000


class NoProof(Exception):
    """No machine can prove this input, so the task fails at once."""


class MachineError(Exception):
    """This machine cannot prove the task. The task spends no attempt, and the pool starts the program anew."""


class TransientError(Exception):
    """The cause will pass, as a lost connection does. The task spends no attempt."""


class OtherProgram(TransientError):
    """This prover has another program than the job's `program_vkey` names. The pool pauses the circuit."""

    def __init__(self, own_key: str, circuit_key: str) -> None:
        super().__init__(own_key, circuit_key)
        self.own_key, self.circuit_key = own_key, circuit_key

    def __str__(self) -> str:
        return f"this prover's program has the key {self.own_key}, but the circuit's program_vkey is {self.circuit_key}"


@dataclass(frozen=True)
class Expect:
    """A task's condition on the public values of a zkVM. One field is set, as "0x…".

    The cluster refuses a proof that misses the condition, so a prover can check it first and save the proof.

    Attributes:
        sha256: The hash of the public values.
        prefix: What the public values begin with.
    """

    sha256: str | None = None
    prefix: str | None = None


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
        program_vkey: The key of the zkVM program that the circuit is registered with, as "0x…". A pool before 0.6.0
            names none.
        expect: The task's condition on the public values of a zkVM. A pool before 0.6.0 names none.
    """

    task_id: str
    input_path: Path
    files: Path
    artifacts: Mapping[str, Path]
    output: Path
    proof: Path
    public: Path
    program_vkey: str | None = None
    expect: Expect | None = None

    @classmethod
    def for_test(
        cls,
        directory: str | os.PathLike[str],
        input: object,
        *,
        artifacts: Mapping[str, Path] | None = None,
        program_vkey: str | None = None,
        expect: Expect | None = None,
    ) -> Job:
        """Makes a job for a unit test of a prover, with its paths in `directory`. Write the task's files to `files`."""
        folder = Path(directory)
        (folder / "files").mkdir(parents=True, exist_ok=True)
        (folder / "input.json").write_text(json.dumps(input))
        return cls(
            task_id="test",
            input_path=folder / "input.json",
            files=folder / "files",
            artifacts=artifacts or {},
            output=folder / "output",
            proof=folder / "proof.json",
            public=folder / "public.json",
            program_vkey=program_vkey,
            expect=expect,
        )

    @cached_property
    def input(self) -> Any:
        """The task's input, or None if it was given by its URL. Integers keep all their digits."""
        return json.loads(self.input_path.read_bytes()) if self.input_path.suffix == ".json" else None

    def file(self, name: str) -> Path:
        """A file of the task, or the result of its parent with this name. A task that lacks it has no proof."""
        if not (self.files / name).exists():
            raise NoProof(f"the task has no file named {name}")
        return self.files / name

    def progress(self, share: float) -> None:
        """Shows clients how far the proof is, from 0 to 1."""
        # The first line break ends an unfinished line, such as that of a progress bar.
        os.write(2, f"\nprogress {min(max(share, 0), 1):.3f}\n".encode())


def serve(prove: Callable[[Job], object]) -> None:
    """Calls `prove` for each task, until the pool closes stdin.

    Its entry in the provers file has `"job": "{job}"` and `"strict": true`.

    The function writes its result to the paths of the `Job`. An exception fails only its attempt. Clients can read its
    message, so keep secrets out of it. The working directory is restored after each job.

    The function may be `async`. All jobs then share one event loop, which also runs between them.

    If the function runs a program, use `subprocess.run(..., check=True)`. The pool then judges a failure as if it had
    run that program itself, except that only `NoProof` fails a task at once.

    From this call on, all that the process prints to stdout goes to stderr, and its stdin is empty. Before the call,
    print no JSON object to stdout: the pool would take it for an answer.
    """
    # A buffer could hold a job that the event loop does not see.
    with open(os.dup(0), "rb", buffering=0) as jobs, open(os.dup(1), "wb") as answers, closing(_Loop()) as loop:
        # The descriptors are replaced, so that this also holds for native libraries and child processes.
        with open(os.devnull, "rb") as empty:
            os.dup2(empty.fileno(), 0)
        os.dup2(2, 1)
        sys.stdout.flush()
        sys.stdout = sys.stderr
        home = "."
        with suppress(OSError):
            home = os.getcwd()
        for line in jobs:
            answer = _answer(prove, _job_of(line), loop)
            # The pool deletes the task's folder. If the first directory is gone too, the answer still holds.
            with suppress(OSError):
                os.chdir(home)
            # The first line break ends what the program may have printed before this call.
            answers.write(f"\n{json.dumps(answer)}\n".encode())
            answers.flush()
            loop.run_until_readable(jobs.fileno())


class _Loop:
    """The event loop of an `async` prover. Other provers get none, because they may have their own."""

    def __init__(self) -> None:
        self._loop: asyncio.AbstractEventLoop | None = None

    def run(self, work: Awaitable[object]) -> None:
        self._loop = self._loop or asyncio.new_event_loop()
        asyncio.set_event_loop(self._loop)
        self._loop.run_until_complete(work)

    def run_until_readable(self, descriptor: int) -> None:
        """Lets the prover's connections answer pings, and notice their end, while no job comes."""
        if self._loop is None or stat.S_ISREG(os.fstat(descriptor).st_mode):
            return
        readable = asyncio.Event()
        self._loop.add_reader(descriptor, readable.set)
        self.run(readable.wait())
        self._loop.remove_reader(descriptor)

    def close(self) -> None:
        if self._loop is None:
            return
        if tasks := asyncio.all_tasks(self._loop):
            for task in tasks:
                task.cancel()
            self.run(asyncio.wait(tasks))
        self.run(self._loop.shutdown_asyncgens())
        self._loop.close()
        asyncio.set_event_loop(None)


def _job_of(line: bytes) -> Job:
    try:
        given = json.loads(line)
        # A later pool may know further conditions.
        expect = {name: value for name, value in (given.get("expect") or {}).items() if name in ("sha256", "prefix")}
        return Job(
            given["task_id"],
            Path(given["input"]),
            artifacts={name: Path(path) for name, path in given["artifacts"].items()},
            program_vkey=given.get("program_vkey"),
            expect=Expect(**expect) if expect else None,
            **{name: Path(given[name]) for name in ("files", "output", "proof", "public")},
        )
    except (ValueError, KeyError, TypeError, AttributeError):
        raise SystemExit('the entry for this prover in the provers file must include "job": "{job}"') from None


def _answer(prove: Callable[[Job], object], job: Job, loop: _Loop) -> dict[str, object]:
    try:
        if inspect.isawaitable(outcome := prove(job)):
            loop.run(outcome)
    except (KeyboardInterrupt, SystemExit):
        raise
    except NoProof as error:
        return {"error": _message(error) or "the input cannot be proved", "exit": _NO_PROOF}
    except OtherProgram as error:
        return {"error": str(error), "exit": 75, "program_vkey": error.own_key}
    # The panic of a library in Rust is no Exception.
    except BaseException as error:
        traceback.print_exc()
        child = next((cause for cause in _chain(error) if isinstance(cause, CalledProcessError)), None)
        # With `capture_output`, only the exception has the words in which the pool looks for a fault of the machine.
        if child and (words := child.stderr):
            print(words.decode(errors="replace") if isinstance(words, bytes) else words, file=sys.stderr, flush=True)
        return {"error": f"{type(error).__name__}: {_message(error)}", "exit": _exit_code(error, child)}
    return {}


def _chain(error: BaseException | None, *, suppressed: bool = False) -> Iterator[BaseException]:
    """Yields an exception and its causes. With `suppressed`, it also yields those that `from None` has hidden."""
    seen = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        yield error
        error = error.__cause__ or (error.__context__ if suppressed or not error.__suppress_context__ else None)


def _is_failed_start(error: BaseException) -> bool:
    """Only its origin tells a missing program from a missing file of the task."""
    if not isinstance(error, OSError) or error.errno not in (errno.ENOENT, errno.EACCES, errno.ENOEXEC):
        return False
    modules = [frame.f_globals.get("__name__") for frame, _ in traceback.walk_tb(error.__traceback__)]
    return modules[-1:] == ["subprocess"]


def _exit_code(error: BaseException, child: CalledProcessError | None) -> int:
    """The code is negative for a signal."""
    if isinstance(error, TransientError):
        return 75
    if isinstance(error, (MachineError, MemoryError)):
        return 71
    if isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.ENOMEM):
        return 71
    if any(map(_is_failed_start, _chain(error))):
        return 127
    # Another program may mean something else by 65, which would fail the task for good.
    return child.returncode if child and child.returncode not in (0, _NO_PROOF) else 1


def _message(error: BaseException) -> str:
    """What clients may read. The errors of `subprocess` quote a child's arguments, which can be secret."""
    message = str(error)
    for cause in _chain(error, suppressed=True):
        if isinstance(cause, (CalledProcessError, TimeoutExpired)):
            message = message.replace(f"'{cause.cmd}'", "'…'").replace(repr(cause.cmd), "'…'")
    if len(message) <= 2 * _MESSAGE_END_LENGTH:
        return message
    return f"{message[:_MESSAGE_END_LENGTH]} … {message[-_MESSAGE_END_LENGTH:]}"
