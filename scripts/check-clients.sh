#!/usr/bin/env bash
# Runs each language's formatter, linter and type checker on the clients, their drivers and the examples.
set -euo pipefail
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
drivers=$PWD/test/clients/drivers
provers=$PWD/test/clients/provers

python3 -m venv "$work/python"
"$work/python/bin/pip" install --quiet ruff==0.17.9 mypy==2.5.0 httpx2==2.19.1 -r examples/service/requirements.txt
ruff=(--no-cache --config clients/python/pyproject.toml clients/python/troika examples/{python,service}/*.py "$drivers/driver.py" "$provers/prover.py")
"$work/python/bin/ruff" format --check "${ruff[@]}"
"$work/python/bin/ruff" check "${ruff[@]}"
export MYPYPATH=clients/python MYPY_CACHE_DIR=$work/mypy
"$work/python/bin/mypy" --strict clients/python/troika examples/service "$drivers/driver.py"
"$work/python/bin/mypy" examples/python

# Running `go vet` on examples/gnark requires its dependencies, so the example's own test does that.
gofmt -l clients/go examples/gnark "$drivers" "$provers" | (! grep .)
mkdir -p "$work/go/troika"
cp clients/go/troika.go "$drivers/seam.go" "$work/go/troika" && cp "$drivers/driver.go" "$work/go"
(cd "$work/go" && go mod init program 2>/dev/null && go vet -trimpath ./...)
(cd clients/go && go test -trimpath .)

# SP1 is slow to build, so only check the formatting.
rustfmt --check --edition 2024 examples/sp1/{guest,aggregator,prover}/src/main.rs

cd clients/rust
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-${TMPDIR:-/tmp}/troika-cargo-$UID} CARGO_PROFILE_DEV_DEBUG=0
rustfmt --check --edition 2024 --config-path . src/lib.rs tests/*.rs "$drivers/driver.rs" "$provers/prover.rs"
cargo clippy --quiet --locked --all-targets -- -D warnings
cargo clippy --quiet --locked --no-default-features -- -D warnings
# Cargo merges features, so enabling a provider here would make rustls panic in an application that uses the other one.
features=$(cargo tree --quiet --locked --no-default-features --features client-no-provider --edges normal --invert rustls --depth 0 --format '{f}')
if [[ $features =~ ring|aws ]]; then echo "client-no-provider enables a provider: $features" >&2; exit 1; fi
cargo clippy --quiet --locked --no-default-features --features client-no-provider -- -D warnings
cargo test --quiet --locked --doc
cargo test --quiet --locked --test runtimes --test values
