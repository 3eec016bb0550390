#!/usr/bin/env bash
# Trains with 'dlnode train --kubernetes' on a real cluster, and compares each model with that of one process: a table, then chats with a
# base while the first pod is deleted and pods are added, then changed data. try.sh calls it, with KUBECTL and DLNODE. IMAGE is an image
# of that program, BASE a chat model (default a tiny one), and EPOCHS_OF_CHATS how long it trains.
set -euo pipefail
source_dir=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
work=$(mktemp -d)
client=
tidy() {
	[ -z "$client" ] || kill "$client" 2>/dev/null || true
	for record in "$work"/runs/*/machines.json; do
		[ ! -e "$record" ] || "$DLNODE" stop "$(dirname "$record")" || true
	done
	rm -rf "$work"
}
trap tidy EXIT
cd "$work"

# dlnode calls kubectl by its name.
mkdir bin
printf '#!/bin/sh\nPATH=%q exec %s "$@"\n' "$PATH" "$KUBECTL" >bin/kubectl
chmod +x bin/kubectl
PATH=$work/bin:$PATH
export DLNODE_DATA=$work/cache

say() { printf '%s  %s\n' "$(date -u +%T)" "$*"; }
fail() { say "FAILED: $*"; tail -n 30 log; exit 1; }
objects() { kubectl get all,pvc,configmap,secret,networkpolicy,pdb -o name; }
before=$(objects)
pods() { "$DLNODE" train "${job[@]}" --image "${IMAGE:-dlnode:latest}" --kubernetes "$@" >log 2>&1; }
start() { "$DLNODE" train "${job[@]}" --image "${IMAGE:-dlnode:latest}" --kubernetes "$@" >log 2>&1 & client=$!; }
await() { # a pattern in the log of the client
	until grep -qsE "$1" log; do
		kill -0 "$client" 2>/dev/null || grep -qE "$1" log || fail "the command has ended without: $1"
		sleep 0.2
	done
}
same() { # WHAT
	local got want
	got=$(sed -n 's/^model SHA-256 *//p' log)
	want=$("$DLNODE" train "${job[@]}" --dir "$(mktemp -d alone.XXXXXX)" 2>&1 | sed -n 's/^model SHA-256 *//p')
	[ -n "$got" ] && [ "$got" = "$want" ] || fail "$1: the model's SHA-256 is $got, want $want"
	grep -q '^Scores on ' log || fail "$1: there are no scores"
	[ "$(objects)" = "$before" ] || fail "$1: the namespace has changed: $(objects)"
	say "$1: model SHA-256 $got, as expected; nothing is left"
}

rows() { awk -v n="$1" 'BEGIN { print "x,y,side"; for (i = 0; i < n; i++) { x = sin(i); y = cos(3 * i); print x "," y "," (x > y ? "left" : "right") } }'; }
rows 5000 >points.csv
job=(points.csv --target side --epochs 3)
pods 2 || fail "a table"
same "a table"

base=${BASE:-}
if [ -z "$base" ]; then
	base=tiny
	cp -r "$source_dir/internal/family/testdata/llama" $base
	echo '{% for m in messages %}{{ m.content + eos_token }}{% endfor %}' >$base/chat_template.jinja
	awk 'BEGIN { split("good the bad film a", w); for (i = 0; i < 625; i++)
		printf "{\"prompt\": \"%s %s %s %s\", \"completion\": \"%s\"}\n", w[i % 5 + 1], w[int(i / 5) % 5 + 1], w[int(i / 25) % 5 + 1], w[int(i / 125) + 1], w[i % 5 + 1] }' >chats.jsonl
else
	cp "$source_dir/examples/synthetic-chats.jsonl" chats.jsonl
fi
job=(chats.jsonl --from "$base" --machines 3 --epochs "${EPOCHS_OF_CHATS:-400}")
start 2
await 'continues without this computer'
first=$(sed -n 's/^sending the run to //p' log)
kubectl delete pod "$first" --wait=false >/dev/null
await "waiting for $first|$first is left out"
say "deleted $first, which got the run first"
kill "$client" && wait "$client"
rm log
start 3
await "${first%-*}-2 (joined|is on standby|goes on standby)|3 nodes"
say "the same command with 3 pods has attached, and added one"
wait "$client" || fail "chats"
client=
same "chats with a base"

rows 6000 >points.csv
job=(points.csv --target side --epochs 3)
pods 2 && fail "changed data was taken for the old run"
grep -q 'records added: 1000' log || fail "the change of the data is not told"
pods 2 --dir runs/points-2 || fail "changed data"
same "changed data"
