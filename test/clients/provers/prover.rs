//! A test prover for helpers.system.test.ts. The input's `do` field selects its behavior.

use std::error::Error;
use std::path::PathBuf;
use std::process::{self, Command};
use std::{env, fs};

use anyhow::Context;
use troika::job::{self, Expect, Failure, Job};

#[derive(Default, serde::Deserialize)]
#[serde(default)]
struct Input {
    r#do: String,
    script: String,
    how: String,
}

fn trace_with_anyhow(job: &Job<Input>, how: &str) -> anyhow::Result<PathBuf> {
    let found = job.file("trace").map_err(Failure::into_error);
    Ok(if how == "context" { found.context("reading the trace")? } else { found? })
}

fn trace_with_box(job: &Job<Input>) -> Result<PathBuf, Box<dyn Error + Send + Sync>> {
    Ok(job.file("trace")?)
}

fn prove(job: Job<Input>) -> Result<(), Failure> {
    let write = |text: String| Ok(fs::write(job.output(), text)?);
    match (job.input.r#do.as_str(), job.input.how.as_str()) {
        ("quit", _) => {
            write("half".into())?;
            process::exit(0);
        }
        ("child", how) => {
            let ended = job::check_exit(Command::new("sh").args(["-c", &job.input.script]).status());
            ended.map_err(|failure| if how == "no-proof" { Failure::no_proof(failure) } else { failure })?;
        }
        ("long", _) => return Err(Failure::no_proof(format!("first words {} last words", "€".repeat(5_000_000)))),
        ("other-program", _) => return Err(Failure::other_program("0x01", job.program_vkey().unwrap_or(""))),
        ("condition", _) => {
            let expect = match job.expect() {
                Some(Expect::Sha256(hash)) => format!("sha256={hash}"),
                Some(Expect::Prefix(bytes)) => format!("prefix={bytes}"),
                None => "none".into(),
            };
            return write(format!("{} {expect}", job.program_vkey().unwrap_or("none")));
        }
        ("copy", how) => {
            let trace = match how {
                "box" => trace_with_box(&job).map_err(Failure::other)?,
                _ => trace_with_anyhow(&job, how)?,
            };
            return write(fs::read_to_string(job.artifact("key")?)? + &fs::read_to_string(trace)?);
        }
        _ => {}
    }
    write(format!("{} {}", process::id(), env::current_dir()?.display()))?;
    Ok(env::set_current_dir(job.files())?)
}

fn main() -> Result<(), Failure> {
    let args: Vec<String> = env::args().collect();
    if args[1] == "serve" {
        return Ok(job::serve(prove)?);
    }
    let job = Job::for_test(&args[2], r#"{"do": "copy"}"#)?.with_artifact("key", &args[3]);
    fs::write(job.files().join("trace"), "a trace")?;
    prove(job)
}
