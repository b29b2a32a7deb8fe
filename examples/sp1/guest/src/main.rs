#![no_main]
sp1_zkvm::entrypoint!(main);

use sha2::{Digest, Sha256};

pub fn main() {
    let data = sp1_zkvm::io::read_vec();
    sp1_zkvm::io::commit_slice(&Sha256::digest(&data));
    let text = std::str::from_utf8(&data).expect("the input is not text");
    sp1_zkvm::io::commit(&(text.lines().count() as u64));
}
