#!/usr/bin/env bash
# pack.sh FOLDER: after `make build`, packs all that on_card.sh needs. The machine with the GPU needs no Go.
set -euo pipefail
here=$(dirname "$(realpath "$0")") folder=$(realpath -m "$1") stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
cd "$here/../../.."
mkdir -p "$folder" "$stage"/{site/bin,tests,data/MNIST/raw}

cp bin/dlnode "$stage/site/bin"
go build -ldflags='-s -w' -o "$stage/site/bin" ./cmd/dlnode-card "$here"
go test -c -ldflags='-s -w' -o "$stage/site/bin" ./internal/compute/device/gpu ./internal/tests/e2e
cp -r internal/tests/e2e/testdata/gpu "$stage/jobs"

git ls-files python/dlnode | tar -c -T - | tar -x --strip-components=1 -C "$stage/site"
cp python/tests/torch/{conftest,cuda_scripts,loops,test_real_gpu}.py "$stage/tests"
cp examples/torch/mnist.py "$here"/*.py "$stage"
# Python 3.14 defers annotations by default, and 3.12 has to be told.
find "$stage" -name '*.py' -exec sed -i '1i from __future__ import annotations' {} +
python3 -m pip install --quiet --disable-pip-version-check --no-compile --target "$stage/site" \
	--python-version 3.12 --only-binary :all: blake3 filelock platformdirs xxhash

for file in "${DLNODE_TEST_DATA:-/nonexistent}"/mnist/*.gz; do # without these, the example downloads them
	[ ! -e "$file" ] || gunzip -c "$file" >"$stage/data/MNIST/raw/$(basename "$file" .gz)"
done

# The programs share most of their code, so one dictionary has to span them.
tar -c -C "$stage" --exclude ./data . | xz -T1 --x86 --lzma2=preset=4,nice=24,dict=192MiB >"$folder/programs.tar.xz"
tar -c -C "$stage" data | xz -T0 -3 >"$folder/data.tar.xz"
cp "$here/on_card.sh" "$folder"
du -sh --si "$folder"
