//! Aggregates proofs of `../guest`, and sums their line counts. Run it with `troika-sp1 serve --aggregate`.

#![no_main]
sp1_zkvm::entrypoint!(main);

use sha2::{Digest, Sha256};

/// The parent program's key, as printed by `troika-sp1 key`. It is compiled in, so this guest's own key depends on it.
const PARENT_VKEY: &str = env!("PARENT_VKEY");

pub fn main() {
    let key: [u32; 8] = sp1_zkvm::io::read();
    let parents: Vec<Vec<u8>> = sp1_zkvm::io::read();
    // Without this check, a prover could pass proofs of any program.
    assert!(key == words_of(PARENT_VKEY), "the parents' program is not {PARENT_VKEY}");

    let mut input_hashes = Sha256::new();
    let mut total = 0;
    for public_values in &parents {
        sp1_zkvm::lib::verify::verify_sp1_proof(&key, &Sha256::digest(public_values).into());
        let (input_hash, lines) = public_values.split_at(32);
        input_hashes.update(input_hash);
        total += u64::from_le_bytes(lines.try_into().expect("the count has eight bytes"));
    }
    sp1_zkvm::io::commit_slice(&input_hashes.finalize());
    sp1_zkvm::io::commit(&total);
}

/// Unpacks a hex key into eight 31-bit words. After the `0x00` prefix, each run of 31 hex digits holds four words.
fn words_of(key: &str) -> [u32; 8] {
    let halves =
        [&key[4..35], &key[35..]].map(|digits| u128::from_str_radix(digits, 16).expect("the key is hexadecimal"));
    std::array::from_fn(|i| (halves[i / 4] >> (31 * (3 - i % 4))) as u32 & 0x7fff_ffff)
}
