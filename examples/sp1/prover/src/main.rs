//! Proves any SP1 program in a Troika pool. See docs/sp1.md.

mod input;
mod shared_memory;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, anyhow, ensure};
use clap::{Parser, ValueEnum};
use sp1_sdk::SP1PublicValues;
use sp1_sdk::blocking::{LightProver, ProverClient, prelude::*};
use troika::job::{self, Expect, Failure, Job};

/// The pool treats this exit code as a machine fault, which doesn't count toward a task's `max_attempts`.
const EX_OSERR: u8 = 71;

/// Proves any SP1 program under Troika's pool.
#[derive(Parser)]
enum Command {
    /// Prints the program's key, which is the circuit's `program_vkey`.
    Key { elf: PathBuf },
    /// Proves the tasks that the pool writes to stdin. The entry in the provers file has "job": "{job}".
    Serve {
        elf: PathBuf,
        /// The kind of proof that the circuit takes.
        #[arg(long, default_value = "compressed")]
        mode: Mode,
        /// Passes each file of a task except `data` and `stdin` to the guest as a compressed proof of this program.
        #[arg(long, value_name = "PARENT_ELF")]
        aggregate: Option<PathBuf>,
    },
    /// Verifies a compressed proof of the program with SP1's own verifier, and prints its public values.
    Verify { elf: PathBuf, proof: PathBuf },
}

#[derive(Clone, Copy, ValueEnum)]
enum Mode {
    Compressed,
    Groth16,
    Plonk,
}

fn main() -> Result<ExitCode> {
    // SP1 only explains a failed proof in its log, which is off by default.
    if std::env::var_os("RUST_LOG").is_none() {
        // SAFETY: no other thread runs yet.
        unsafe { std::env::set_var("RUST_LOG", "warn") };
    }
    sp1_sdk::utils::setup_logger();
    match Command::parse() {
        Command::Key { elf } => {
            let elf = read_elf(&elf)?;
            println!("{}", key_of(&LightProver::new(), elf)?.verifying_key().bytes32());
        }
        Command::Serve { elf, mode, aggregate } => {
            if let Err(error) = serve(&elf, mode, aggregate.as_deref()) {
                eprintln!("Error: {error:#}");
                return Ok(ExitCode::from(EX_OSERR));
            }
        }
        Command::Verify { elf, proof } => {
            let (elf, proof) = (read_elf(&elf)?, SP1ProofWithPublicValues::load(proof)?);
            let light = LightProver::new();
            light.verify(&proof, key_of(&light, elf)?.verifying_key(), None)?;
            println!("{}", hex_of(proof.public_values.as_slice()));
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Proves tasks from the pool. We run all checks with SP1's light prover, and only start the full prover for the first
/// proof, because that takes minutes and gigabytes of memory.
fn serve(elf: &Path, mode: Mode, parent_elf: Option<&Path>) -> Result<()> {
    let (elf, parent_elf) = (read_elf(elf)?, parent_elf.map(read_elf).transpose()?);
    shared_memory::remove_on_signal()?;
    let light = LightProver::new();
    let own_key = key_of(&light, elf.clone())?.verifying_key().bytes32();
    let parent_key = parent_elf.map(|elf| key_of(&light, elf)).transpose()?;
    let mut started = None;
    Ok(job::serve(|job: Job| {
        if let Some(circuit_key) = job.program_vkey().filter(|&key| key != own_key) {
            return Err(Failure::other_program(&own_key, circuit_key));
        }
        shared_memory::remove_abandoned();
        let stdin = match &parent_key {
            Some(key) => input::with_parents(&job, &light, key.verifying_key())?,
            None => input::plain(&job)?,
        };
        let public_values = execute(&light, &elf, stdin.clone())?;
        check_expected(job.expect(), &public_values)?;
        let (prover, key) = match started {
            Some(started) => started,
            None => {
                // Leak these, because dropping the GPU client or key outside a Tokio runtime aborts the process.
                let prover = &*Box::leak(Box::new(prover().map_err(Failure::machine)?));
                let key = &*Box::leak(Box::new(key_of(prover, elf.clone()).map_err(Failure::machine)?));
                *started.insert((prover, key))
            }
        };
        prove(prover, key, mode, stdin, &job)
    })?)
}

#[cfg(not(feature = "cuda"))]
fn prover() -> Result<impl Prover + 'static> {
    Ok(ProverClient::builder().cpu().build())
}

/// Creates a prover on the GPU that the pool assigned. By default, SP1 would use GPU 0.
#[cfg(feature = "cuda")]
fn prover() -> Result<impl Prover + 'static> {
    let gpu = std::env::var("CUDA_VISIBLE_DEVICES").ok().and_then(|number| number.parse().ok());
    let gpu = gpu.context(r#"the entry in the provers file must have "gpus", with numbers"#)?;
    Ok(ProverClient::builder().cuda().with_device_id(gpu).build())
}

fn read_elf(path: &Path) -> Result<Elf> {
    const RISC_V: &[u8] = &[243, 0];
    let bytes = fs::read(path).with_context(|| format!("{} cannot be read", path.display()))?;
    let is_guest = bytes.starts_with(b"\x7fELF") && bytes.get(18..20) == Some(RISC_V);
    ensure!(is_guest, "{} is not an ELF file for RISC-V, as `cargo prove build` makes it", path.display());
    Ok(Elf::from(bytes))
}

fn key_of<P: Prover>(prover: &P, elf: Elf) -> Result<P::ProvingKey> {
    prover.setup(elf).map_err(|error| anyhow!("SP1 cannot set up the program: {error}"))
}

fn hex_of(bytes: &[u8]) -> String {
    format!("0x{}", hex::encode(bytes))
}

fn prove<P: Prover>(prover: &P, key: &P::ProvingKey, mode: Mode, stdin: SP1Stdin, job: &Job) -> Result<(), Failure> {
    let request = prover.prove(key, stdin);
    let request = match mode {
        Mode::Compressed => request.compressed(),
        Mode::Groth16 => request.groth16(),
        Mode::Plonk => request.plonk(),
    };
    let proof = request.run().map_err(|error| blame(error.to_string()))?;
    if let Mode::Compressed = mode {
        return Ok(proof.save(job.output())?);
    }
    let result = serde_json::json!({
        "proof": hex_of(&proof.bytes()),
        "public_values": hex_of(proof.public_values.as_slice()),
    });
    Ok(fs::write(job.proof(), result.to_string())?)
}

/// Checks the public values against the task's `expect`, so that we don't generate a proof that the cluster rejects.
fn check_expected(expect: Option<&Expect>, public_values: &SP1PublicValues) -> Result<(), Failure> {
    let (what, expected, found) = match expect {
        None => return Ok(()),
        Some(Expect::Sha256(hash)) => ("have the SHA-256", hash, hex_of(&public_values.hash())),
        Some(Expect::Prefix(prefix)) => {
            ("begin with", prefix, hex_of(public_values.as_slice()).chars().take(prefix.len()).collect())
        }
    };
    if found == *expected {
        return Ok(());
    }
    Err(Failure::no_proof(format!("the guest's public values {what} {found}, but the task expects {expected}")))
}

/// Runs the guest without proving, which finds a panic in a fraction of the time.
fn execute(prover: &impl Prover, elf: &Elf, stdin: SP1Stdin) -> Result<SP1PublicValues, Failure> {
    let (sender, printed) = tokio::sync::watch::channel(String::new());
    let (public_values, report) =
        prover.execute(elf.clone(), stdin).stderr(sender).run().map_err(|error| blame(error.to_string()))?;
    if report.exit_code == 0 {
        return Ok(public_values);
    }
    let printed = printed.borrow();
    let mut lines: Vec<&str> = printed.lines().filter(|line| !line.is_empty() && !line.starts_with("note: ")).collect();
    // SP1 prints the message of a panic twice.
    lines.dedup();
    let last = lines[lines.len().saturating_sub(3)..].join(" ");
    Err(Failure::no_proof(format!("the guest ended with exit code {}: {last}", report.exit_code)))
}

/// Error messages that mean the guest would fail on any machine. The SDK only exposes its errors as text.
const OF_THE_GUEST: [&str; 5] =
    ["invalid memory access", "unimplemented", "breakpoint encountered", "unconstrained", "deferred proof"];

fn blame(error: String) -> Failure {
    if OF_THE_GUEST.iter().any(|words| error.contains(words)) {
        Failure::no_proof(error)
    } else if error.contains("killed by memory monitor") || error.contains("consumes too much memory") {
        // Count the attempt but allow a retry, because a machine with a higher limit could still prove the task.
        format!("the guest exceeds this machine's MEMORY_LIMIT: {error}").into()
    } else if error.contains("killed externally") {
        Failure::machine(format!("out of memory: {error}"))
    } else if error.contains("signal: 7") || error.contains("signal: Some(7)") {
        Failure::machine(format!("SIGBUS, so /dev/shm is probably full: {error}"))
    } else {
        error.into()
    }
}
