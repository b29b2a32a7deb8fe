//! Converts the response of `proof?file=calldata` to JSON. It uses snarkjs's format, which has no quotes for Noir. On
//! BN254, it also has no quotes for FFLONK, and no comma between the lists for PLONK.

use serde_json::Value;

/// Returns the list of arguments, with each value in hexadecimal, or `None` if the body is not calldata.
pub(super) fn parse(body: &[u8]) -> Option<Value> {
    const PUNCTUATION: [char; 3] = ['[', ']', ','];
    let text = format!("[{}]", std::str::from_utf8(body).ok()?.replace(['"', ' '], "").replace("][", "],["));
    let mut json = String::new();
    for piece in text.split_inclusive(PUNCTUATION) {
        match piece.split_at(piece.len() - 1) {
            ("", mark) => json.push_str(mark),
            (value, mark) if is_words(value) => json.extend(["\"", value, "\"", mark]),
            _ => return None,
        }
    }
    let arguments: Vec<Value> = serde_json::from_str(&json).ok()?;
    // The proof is one argument or three, and the public signals follow.
    let is_whole = match &arguments[..] {
        // A PLONK or FFLONK proof has at least 24 words, so this is the start of a truncated Groth16 proof.
        [Value::Array(proof), _] if proof.len() < 24 => false,
        [_, Value::Array(signals)] | [_, _, _, Value::Array(signals)] => signals.iter().all(Value::is_string),
        _ => false,
    };
    is_whole.then(|| arguments.into())
}

fn is_words(value: &str) -> bool {
    let digits = value.strip_prefix("0x").unwrap_or_default();
    !digits.is_empty() && digits.len().is_multiple_of(64) && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
}
