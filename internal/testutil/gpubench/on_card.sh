#!/usr/bin/env bash
# on_card.sh [PART]...: runs in the folder that pack.sh has written, on a machine with a GPU.
#
#   kernels     checks the suite, random functions and the six networks against the CPU
#   programs    checks real processes and PyTorch programs
#   steps       times the steps of the six networks beside PyTorch
#   loops       times the user's loop, and torch.compile; both mostly wait for their tracers
#   profile     measures the rates of the tiles, and with these the time of the steps and of each kernel
#
# The default is all but profile. It needs NVIDIA's driver, and Python 3.12 with PyTorch 2.11, torchvision and
# pytest. The logs go to the directory RESULTS, by default ./results.
# A part that takes more than PART_SECONDS, by default eight minutes, fails.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")" || exit
results=$(realpath -m "${RESULTS:-results}") work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
for archive in *.tar.xz; do
	python3 -m tarfile --filter tar -e "$archive" "$work" || exit
done
mkdir -p "$results" && cd "$work" || exit
export PATH=$work/site/bin:$PATH PYTHONPATH=$work/site PYTHONUNBUFFERED=1

# logged NAME COMMAND... runs a command until the deadline, prints the end of its output, and records a failure.
logged() {
	local name=$1 began=$SECONDS log=$work/$1.log
	shift
	timeout "$((deadline > SECONDS ? deadline - SECONDS : 1))" "$@" >"$log" 2>&1 || echo "$name" >>"$work/failed"
	printf '== %s: %d s\n%s\n' "$name" $((SECONDS - began)) "$(cat "$log")" >>"$results/$part.txt"
	printf '== %s: %d s\n%s\n' "$name" $((SECONDS - began)) "$(tail -n 8 "$log" | cut -c 1-200)"
}

kernels() {
	local first network
	logged suite gpu.test -card -test.v -test.run 'Suite|Tile|AtTheStart|Concatenation' -elements 65536 &
	for first in 0 1 2 3 4; do
		CUDA_CACHE_DISABLE=1 logged "random$first" \
			gpu.test -card -test.v -test.run Random -first $((2000000 + 1000 * first)) -seeds 1000 &
	done
	for network in resnet18 mobilenet_v2 encoder lstm resnet50 gpt; do
		logged "$network" gpubench check "$network" &
	done
	wait
}

programs() {
	logged processes e2e.test -test.v -test.run GPU -card -dlnode "$work/site/bin/dlnode" -gpu-jobs "$work/jobs" &
	logged pytorch python3 -m pytest -q -p no:cacheprovider tests &
	logged mnist python3 mnist.py --device cuda &
	wait
}

steps() {
	local setting
	local -x CUDA_CACHE_PATH=$work/cache # so the first run compiles all kernels, and the others find them
	logged dlnode gpubench time
	logged float32 python3 torch_speed.py float32
	logged cached gpubench time
	logged whole gpubench time -whole
	for setting in default float32+graph default+exact; do
		logged "$setting" python3 torch_speed.py "$setting"
	done
}

loops() {
	logged loop python3 loop_speed.py
	logged compile python3 torch_speed.py bfloat16+compile
}

profile() {
	logged rates gpubench rates
	tail -n 1 rates.log >rates.json
	logged tuned gpubench time -rates rates.json
	logged launches gpubench profile -rates rates.json
}

(($#)) || set -- kernels programs steps loops
for part; do
	nvidia-smi --query-gpu=name,driver_version --format=csv,noheader | tee "$results/$part.txt"
	deadline=$((SECONDS + ${PART_SECONDS:-480}))
	"$part"
done
[ ! -e failed ] || { echo "FAILED: $(paste -sd ' ' failed)" && exit 1; }
echo passed
