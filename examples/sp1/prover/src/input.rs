//! Builds the guest's `SP1Stdin` from a task's files.

use std::fs;
use std::path::{Path, PathBuf};

use bincode::Options;
use sp1_sdk::blocking::prelude::*;
use sp1_sdk::{SP1Proof, SP1VerifyingKey};
use troika::job::{Failure, Job};

pub fn plain(job: &Job) -> Result<SP1Stdin, Failure> {
    if let Some(path) = parents_in(job.files())?.first() {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        // Don't fail the task permanently, because this machine's command may only lack the flag.
        return Err(format!("the file {name} would be ignored: without --aggregate, only data or stdin is read").into());
    }
    own_files(job)?.ok_or_else(|| Failure::no_proof("the task must have either the file data or the file stdin"))
}

/// Builds the input for an aggregation guest: the parents' key as `[u32; 8]`, their public values as `Vec<Vec<u8>>`,
/// and then the task's own input.
pub fn with_parents(job: &Job, verifier: &impl Prover, key: &SP1VerifyingKey) -> Result<SP1Stdin, Failure> {
    let own = own_files(job)?.unwrap_or_default();
    let mut stdin = SP1Stdin::new();
    let mut public_values: Vec<Vec<u8>> = Vec::new();
    for path in parents_in(job.files())? {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let no_parent = || Failure::no_proof(format!("the file {name} is not a compressed proof"));
        let parent: SP1ProofWithPublicValues =
            exact_bincode().deserialize(&fs::read(&path)?).map_err(|_| no_parent())?;
        let SP1Proof::Compressed(proof) = &parent.proof else {
            return Err(no_parent());
        };
        // Don't fail the task permanently, because this machine's copy of the parent ELF may be outdated.
        verifier.verify(&parent, key, None).map_err(|error| {
            format!("the file {name} is not a valid proof of {}, the program of --aggregate: {error}", key.bytes32())
        })?;
        stdin.write_proof((**proof).clone(), key.vk.clone());
        public_values.push(parent.public_values.as_slice().to_vec());
    }
    if public_values.is_empty() {
        return Err(Failure::no_proof("the task has no parents to aggregate"));
    }
    stdin.write(&key.hash_u32());
    stdin.write(&public_values);
    stdin.buffer.extend(own.buffer);
    stdin.proofs.extend(own.proofs);
    Ok(stdin)
}

/// Lists the parents' proofs, which are all files except `data` and `stdin`, sorted by name.
fn parents_in(folder: &Path) -> Result<Vec<PathBuf>, Failure> {
    let mut paths = Vec::new();
    // The directory may not exist if the task has no files.
    if folder.try_exists()? {
        for entry in fs::read_dir(folder)? {
            paths.push(entry?.path());
        }
    }
    paths.retain(|path| !path.ends_with("data") && !path.ends_with("stdin"));
    paths.sort();
    Ok(paths)
}

/// Reads the task's own input. This is either `stdin`, a bincode-encoded `SP1Stdin`, or `data`, the raw bytes for one
/// `read_vec` call.
fn own_files(job: &Job) -> Result<Option<SP1Stdin>, Failure> {
    let [stdin, data] = ["stdin", "data"].map(|name| job.files().join(name));
    match (stdin.try_exists()?, data.try_exists()?) {
        (true, false) => exact_bincode().deserialize::<SP1Stdin>(&fs::read(stdin)?).map(Some).map_err(|_| {
            Failure::no_proof(
                "the file stdin is not exactly one SP1Stdin in bincode: to pass raw bytes, name the file `data`",
            )
        }),
        (false, true) => {
            let mut stdin = SP1Stdin::new();
            stdin.write_vec(fs::read(data)?);
            Ok(Some(stdin))
        }
        (false, false) => Ok(None),
        (true, true) => Err(Failure::no_proof("the task must not have both the file data and the file stdin")),
    }
}

/// Uses the same encoding as `bincode::deserialize`, but rejects trailing bytes.
fn exact_bincode() -> impl Options {
    bincode::options().with_fixint_encoding().reject_trailing_bytes()
}
