#!/usr/bin/env bash
# pack.sh FOLDER: after `make build`, packs all that on_card.sh needs. The machine with the GPU needs no Go.
set -euo pipefail
here=$(dirname "$(realpath "$0")") folder=$(realpath -m "$1") stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
cd "$here/../../.."
mkdir -p "$folder" "$stage"/{bench,python,tests}/site/bin "$stage"/{data/data/MNIST/raw,python/tests}

go build -ldflags='-s -w' -o "$stage/bench/site/bin" ./cmd/dlnode-card "$here"
go test -c -ldflags='-s -w' -o "$stage/bench/site/bin" ./internal/compute/device/gpu
cp "$here"/*.py "$stage/bench"

go test -c -ldflags='-s -w' -o "$stage/tests/site/bin" ./internal/tests/e2e
cp -r internal/tests/e2e/testdata/gpu "$stage/tests/jobs"

cp bin/dlnode "$stage/python/site/bin"
git ls-files python/dlnode | tar -c -T - | tar -x --strip-components=1 -C "$stage/python/site"
cp python/tests/torch/{conftest,cuda_scripts,loops,test_real_gpu}.py "$stage/python/tests"
cp examples/torch/mnist.py "$stage/python"
# Python 3.14 defers annotations by default, and 3.12 has to be told.
find "$stage/python" -name '*.py' -exec sed -i '1i from __future__ import annotations' {} +
python3 -m pip install --quiet --disable-pip-version-check --no-compile --target "$stage/python/site" \
	filelock platformdirs

for file in "${DLNODE_TEST_DATA:-/nonexistent}"/mnist/*.gz; do # without these, the example downloads them
	[ ! -e "$file" ] || gunzip -c "$file" >"$stage/data/data/MNIST/raw/$(basename "$file" .gz)"
done

for part in bench tests python data; do
	tar -c -C "$stage/$part" . | xz -T0 -3 >"$folder/$part.tar.xz"
done
cp "$here/on_card.sh" "$folder"
du -sh "$folder"
