"""A test prover for helpers.system.test.ts. The input's `do` field selects its behavior."""

import asyncio
import os
import signal
import subprocess
import sys
from pathlib import Path

import troika

shell: asyncio.subprocess.Process | None = None


def run_child(script: str, how: str | None) -> None:
    try:
        subprocess.run(["sh", "-c", script], check=True, capture_output=how == "captured")
    except subprocess.CalledProcessError as error:
        if how == "no-proof":
            raise troika.NoProof("the child has refused the input") from error
        raise RuntimeError("the child has failed") from error


def pass_secret(how: str) -> None:
    """Passes a child process a secret that the pool doesn't know about, and so can't redact."""
    script = f"{'exec sleep 60' if how == 'timeout' else 'exit 3'} # 'private-witness'"
    command = script if how == "shell" else ["sh", "-c", script]
    try:
        subprocess.run(command, shell=how == "shell", check=True, timeout=0.01 if how == "timeout" else None)
    except subprocess.CalledProcessError as error:
        if how == "quoted":
            raise troika.NoProof(f"{error} {error!r}") from None
        raise


async def ask_shell(job: troika.Job) -> None:
    """Reuses one subprocess across tasks."""
    global shell
    shell = shell or await asyncio.create_subprocess_exec("sh", stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert shell.stdin and shell.stdout
    shell.stdin.write(b"echo $$\n")
    job.output.write_bytes(await shell.stdout.readline())


async def touch_later(path: Path) -> None:
    asyncio.get_running_loop().call_later(0.1, path.touch)


def prove(job: troika.Job) -> object:
    match job.input["do"]:
        case "quit":
            job.output.write_text("half")
            os.kill(os.getpid(), signal.SIGTERM)
            signal.pause()
        case "child":
            run_child(job.input["script"], job.input.get("how"))
        case "secret":
            pass_secret(job.input["how"])
        case "start":
            subprocess.run([job.input["path"]], check=True)
        case "read":
            Path(job.input["path"]).read_bytes()
        case "long":
            raise troika.NoProof(f"first words {'€' * 5_000_000} last words")
        case "other-program":
            raise troika.OtherProgram("0x01", job.program_vkey or "")
        case "condition":
            sha256, prefix = (job.expect.sha256, job.expect.prefix) if job.expect else (None, None)
            expect = f"sha256={sha256}" if sha256 else f"prefix={prefix}" if job.expect else "none"
            return job.output.write_text(f"{job.program_vkey or 'none'} {expect}")
        case "copy":
            return job.output.write_bytes(job.artifacts["key"].read_bytes() + job.file("trace").read_bytes())
        case "shell":
            return ask_shell(job)
        case "later":
            job.output.write_text("later")
            return touch_later(Path(job.input["path"]))
    job.output.write_text(f"{os.getpid()} {Path.cwd()}")
    os.chdir(job.files)
    return None


if sys.argv[1] == "serve":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    troika.serve(prove)
else:
    tested = troika.Job.for_test(sys.argv[2], {"do": "copy"}, artifacts={"key": Path(sys.argv[3])})
    (tested.files / "trace").write_text("a trace")
    prove(tested)
