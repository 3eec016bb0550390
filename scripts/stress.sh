#!/usr/bin/env bash
# Runs several copies of a test program at once, beside busy programs. make stress passes it to go test -exec.
#
#   scripts/stress.sh PROGRAM [FLAG...]
#
#   COPIES   copies of the program in each round
#   ROUNDS   rounds, one after the other; all of them run, also after a failure
#   LOAD     busy programs
#   LOGS     the directory that keeps the output of each copy that fails
set -euo pipefail

# Linux divides the CPUs among sessions first (autogroup). A busy program in a session of its own therefore gets as
# much CPU time as all copies together, as a training in another terminal does.
own_session=$(command -v setsid || true)

busy=()
copies=()
trap 'kill ${busy[@]+"${busy[@]}"} ${copies[@]+"${copies[@]}"} 2>/dev/null || true' EXIT

for ((i = 0; i < LOAD; i++)); do
	# The loop also ends by itself if this script is killed.
	$own_session bash -c 'while kill -0 "$0"; do :; done' $$ </dev/null >/dev/null 2>&1 &
	busy+=($!)
	disown
done

mkdir -p "$LOGS"
logs=$(mktemp -d "$LOGS/$(basename "$1" .test).XXXX")
failures=0
for ((round = 1; round <= ROUNDS; round++)); do
	for ((copy = 1; copy <= COPIES; copy++)); do
		# The last flag wins. go test would apply its own timeout to all rounds together.
		"$@" -test.timeout=20m >"$logs/round-$round-copy-$copy.log" 2>&1 &
		copies[copy]=$!
	done
	for ((copy = 1; copy <= COPIES; copy++)); do
		log=$logs/round-$round-copy-$copy.log
		if wait "${copies[copy]}"; then
			rm "$log"
		else
			failures=$((failures + 1))
			echo "copy $copy of round $round has failed; its whole output is in $log"
			head -n 60 "$log" | cut -c 1-400
		fi
		unset 'copies[copy]'
	done
done

if [ "$failures" -gt 0 ]; then
	echo "$failures of $((ROUNDS * COPIES)) copies have failed"
	exit 1
fi
rmdir "$logs"
