//! Proves any SP1 program under Troika's pool. docs/sp1.md explains it.

mod shared_memory;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow};
use clap::{Parser, ValueEnum};
use sp1_sdk::blocking::{LightProver, ProverClient, prelude::*};
use troika::job::{self, Failure, Job};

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
    },
}

#[derive(Clone, Copy, ValueEnum)]
enum Mode {
    Compressed,
    Groth16,
    Plonk,
}

fn main() -> Result<()> {
    // SP1 gives the reason of a failed proof only in its log, which is off by default.
    if std::env::var_os("RUST_LOG").is_none() {
        // SAFETY: no other thread runs yet.
        unsafe { std::env::set_var("RUST_LOG", "warn") };
    }
    sp1_sdk::utils::setup_logger();
    match Command::parse() {
        Command::Key { elf } => println!("{}", key_of(&LightProver::new(), &elf)?.verifying_key().bytes32()),
        Command::Serve { elf, mode } => {
            shared_memory::remove_on_signal()?;
            // Dropping the GPU's client or key needs a tokio runtime, and would abort the process.
            let prover = &*Box::leak(Box::new(prover()?));
            let key = &*Box::leak(Box::new(key_of(prover, &elf)?));
            job::serve(|job: Job| prove(prover, key, mode, &job))?;
        }
    }
    Ok(())
}

#[cfg(not(feature = "cuda"))]
fn prover() -> Result<impl Prover + 'static> {
    Ok(ProverClient::builder().cpu().build())
}

/// SP1 takes GPU 0 unless it is told which one the pool has assigned.
#[cfg(feature = "cuda")]
fn prover() -> Result<impl Prover + 'static> {
    let gpu = std::env::var("CUDA_VISIBLE_DEVICES").ok().and_then(|number| number.parse().ok());
    let gpu = gpu.context(r#"the entry in the provers file must have "gpus", with numbers"#)?;
    Ok(ProverClient::builder().cuda().with_device_id(gpu).build())
}

fn key_of<P: Prover>(prover: &P, path: &Path) -> Result<P::ProvingKey> {
    let elf = fs::read(path).with_context(|| format!("{} cannot be read", path.display()))?;
    prover.setup(Elf::from(elf)).map_err(|error| anyhow!("{} is not a program of this SP1: {error}", path.display()))
}

fn prove<P: Prover>(prover: &P, key: &P::ProvingKey, mode: Mode, job: &Job) -> Result<(), Failure> {
    shared_memory::remove_abandoned();
    let stdin = stdin_of(job)?;
    execute(prover, key.elf(), stdin.clone())?;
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
        "proof": format!("0x{}", hex::encode(proof.bytes())),
        "public_values": format!("0x{}", hex::encode(proof.public_values.as_slice())),
    });
    Ok(fs::write(job.proof(), result.to_string())?)
}

/// The file `stdin` is a whole `SP1Stdin` in bincode. The file `data` is the bytes of one `read_vec`.
fn stdin_of(job: &Job) -> Result<SP1Stdin, Failure> {
    match (job.file("stdin"), job.file("data")) {
        (Ok(path), Err(_)) => bincode::deserialize(&fs::read(path)?).map_err(|_| {
            Failure::no_proof("the file stdin is not an SP1Stdin in bincode: name a file of plain bytes data")
        }),
        (Err(_), Ok(path)) => {
            let mut stdin = SP1Stdin::new();
            stdin.write_vec(fs::read(path)?);
            Ok(stdin)
        }
        _ => Err(Failure::no_proof("the task must have either the file data or the file stdin")),
    }
}

/// Runs the guest without proving, which finds a panic in a fraction of the time.
fn execute(prover: &impl Prover, elf: &Elf, stdin: SP1Stdin) -> Result<(), Failure> {
    let (sender, printed) = tokio::sync::watch::channel(String::new());
    let (_, report) =
        prover.execute(elf.clone(), stdin).stderr(sender).run().map_err(|error| blame(error.to_string()))?;
    if report.exit_code == 0 {
        return Ok(());
    }
    let printed = printed.borrow();
    let mut lines: Vec<&str> = printed.lines().filter(|line| !line.is_empty() && !line.starts_with("note: ")).collect();
    // SP1 prints the message of a panic twice.
    lines.dedup();
    let last = lines[lines.len().saturating_sub(3)..].join(" ");
    Err(Failure::no_proof(format!("the guest ended with exit code {}: {last}", report.exit_code)))
}

/// What SP1 says of a guest that fails on every machine. The SDK passes its errors on only as text.
const OF_THE_GUEST: [&str; 7] = [
    "killed by memory monitor",
    "consumes too much memory",
    "invalid memory access",
    "unimplemented",
    "breakpoint encountered",
    "unconstrained",
    "deferred proof",
];

fn blame(error: String) -> Failure {
    if OF_THE_GUEST.iter().any(|words| error.contains(words)) {
        Failure::no_proof(error)
    } else if error.contains("killed externally") {
        Failure::machine(format!("out of memory: {error}"))
    } else if error.contains("signal: 7") || error.contains("signal: Some(7)") {
        Failure::machine(format!("SIGBUS, so /dev/shm is probably full: {error}"))
    } else {
        error.into()
    }
}
