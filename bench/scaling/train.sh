#!/usr/bin/env bash
# Trains 180,000 parameters among namespaces with limited links, and prints the median time of a step, in turns with two
# zones and with one; or how soon a joining node trains with the others, if it copies from several of them and from one:
#
#	sudo NODES=8 UPLINK=50mbit RUN='scaling/train.sh zones' bench/netns.sh 400mbit
#	sudo NODES=5 BURST=64kb RUN='scaling/train.sh join' bench/netns.sh 20mbit
#
# netns.sh runs it in bench/, with PLACES set to the namespaces.
set -euo pipefail

dir=$(mktemp -d) nodes=()
stop() {
	kill "${nodes[@]}" 2>/dev/null || true
	wait
	rm -rf "$dir/runs"
	nodes=()
}
trap 'stop; rm -rf "$dir"' EXIT
learner=$(cd .. && pwd)/internal/node/replica/learner.go
sed 's/\(maxDonors  *=\) 8/\1 1/' "$learner" >"$dir/learner.go"
echo "{\"Replace\": {\"$learner\": \"$dir/learner.go\"}}" >"$dir/overlay.json"
(cd .. && go build -o "$dir/several" ./cmd/dlnode && go build -overlay "$dir/overlay.json" -o "$dir/one" ./cmd/dlnode)
cat >"$dir/job.yaml" <<'JOB'
data: {synthetic: {samples: 6400, features: 400}}
model: [{dense: {units: 450, activation: relu}}, {dense: {units: 4, activation: softmax}}]
loss: sparse_categorical_crossentropy
batch: {global: 64, microbatch: 8}
epochs: 1000
JOB

IFS=, read -ra places <<<"$PLACES"
all=${#places[@]}
start() { # program, number of the node, how many to wait for, other flags
	local addr=${places[$2]##*=}
	${places[$2]%=*} "$dir/$1" run --insecure --no-standby --threads 1 --name "$2" --dir "$dir/runs/$2" --bind "$addr:7946" --grpc "$addr:7947" \
		--join "${places[0]##*=}" --expect "$3" --expect-for 1m "${@:4}" "$dir/job.yaml" >>"$dir/log" 2>&1 &
	nodes+=($!)
}
steps() { # of so many nodes: their durations in ms
	grep "\"kind\":\"update\".*\"world\":$1," "$dir/runs/0/journal.jsonl" 2>/dev/null | sed 's/.*"ms":\([0-9.]*\).*/\1/' || true
}
await() { until (($(steps "$1" | wc -l) > $2)); do sleep 0.1; done; }

for round in 1 2 3 4 5; do
	for way in several one; do
		if [ "$1" = zones ]; then
			for ((i = 0; i < all; i++)); do
				[ $way = one ] && zone=all || zone=$((2 * i / all))
				start several "$i" "$all" --zone "$zone"
			done
			await "$all" 40
			echo "$way zones: $(steps "$all" | sort -n | sed -n 20p) ms"
		else
			for ((i = 1; i < all; i++)); do start $way $((i - 1)) $((all - 1)); done
			await $((all - 1)) 20
			began=$(date +%s%N)
			start $way $((all - 1)) $((all - 1))
			await "$all" 0
			echo "$way: joined after $((($(date +%s%N) - began) / 1000000)) ms"
		fi
		stop
	done
done
