"""Parses the response of `proof?file=calldata`, which uses snarkjs's format and isn't valid JSON."""

import json
import re
from typing import Any

from ._answers import Foreign
from ._exchange import Answer

WORD = "0x[0-9a-f]{64}"
LIST = rf"\[(?:{WORD}(?:,{WORD})*)?\]"
# Three points. The second is a pair of lists on BN254, and one list on BLS12-381.
GROTH16 = rf"{LIST},(?:\[{LIST},{LIST}\]|{LIST}),{LIST}"
# A PLONK or FFLONK proof has at least 24 words, so the start of a truncated Groth16 proof doesn't match.
FLAT = rf"\[{WORD}(?:,{WORD}){{23,}}\]"
# Captures the proof and the public signals. The proof is three Groth16 points, a flat list, or a byte string. For
# PLONK on BN254, there is no comma between the two parts.
CALLDATA = re.compile(rf"({GROTH16}|{FLAT}|0x(?:[0-9a-f]{{64}})+),?({LIST})")
# The length of an FFLONK proof on BLS12-381, which no other proof has.
WIDE_FFLONK_WORDS = 32


def read_calldata(answer: Answer) -> list[Any]:
    text = answer.body.decode(errors="replace")
    parts = CALLDATA.fullmatch(re.sub(r'["\s]', "", text))
    if parts is None:
        raise Foreign
    *proof, signals = json.loads(re.sub(r"0x(\w+)", r'"\1"', f"[{parts[1]},{parts[2]}]"))
    # A list of quoted values holds numbers, and any other proof is bytes. FFLONK's contracts take bytes32 values, but
    # snarkjs quotes them on BLS12-381.
    is_bytes = not text.startswith('["') or len(proof[0]) == WIDE_FFLONK_WORDS
    # Only Noir's proof is an unquoted byte string, and its contract also takes the signals as bytes.
    return [*_decode(proof, as_bytes=is_bytes), _decode(signals, as_bytes=text.startswith("0x"))]


def _decode(value: str | list[Any], as_bytes: bool) -> Any:
    if isinstance(value, list):
        return [_decode(each, as_bytes) for each in value]
    return bytes.fromhex(value) if as_bytes else int(value, 16)
