#!/usr/bin/env bash
# Runs each fuzz target of some packages for a while, one after the other, under a memory cap (on Linux).
#
#	scripts/fuzz.sh                                   all targets, five minutes each
#	FUZZTIME=30s scripts/fuzz.sh job internal/data/table    those of two packages
#	scripts/fuzz.sh --list
#
# MEMORY is the cap of each process in MiB, WORKERS their number, and TARGETS a pattern for the names. A line is
# appended to RESULTS/results.txt after each target, and its output is kept beside that file. Go stores a failing input
# in the package's testdata/fuzz, where it becomes a seed.
set -euo pipefail
cd "$(dirname "$0")/.."
: "${FUZZTIME:=5m}" "${MEMORY:=2048}" "${WORKERS:=2}" "${TARGETS:=.}" "${RESULTS:=bin/fuzz}"

# targets prints the package and the name of each target in some directories, or in all.
targets() {
	git grep --untracked -oE '^func Fuzz[A-Za-z0-9_]*' -- "${@:-.}" |
		sed -E 's|/[^/]*_test\.go:func | |' | awk -v pattern="$TARGETS" 'NF == 2 && $2 ~ pattern' | sort -u
}

if [ "${1:-}" = --list ]; then
	shift
	targets "$@"
	exit
fi

mkdir -p "$RESULTS"
results=$(cd "$RESULTS" && pwd)
program=$results/fuzz.test
trap 'rm -f "$program"' EXIT
corpora=$(go env GOCACHE)/fuzz/$(go list -m)
all=$(targets "$@")

# search runs a target in the compiled test. The cap would also apply to the compiler if go test ran it. Go shortens
# each input that reaches new code, which would take most of the time without a limit on the attempts.
search() (
	cd "$1"
	ulimit -c 0 -d $((MEMORY * 1024))
	export GOMEMLIMIT=$((MEMORY / 2))MiB # so that the garbage of earlier inputs does not reach the cap
	"$program" -test.run '^$' -test.fuzz "^$2\$" -test.fuzztime "$FUZZTIME" -test.parallel "$WORKERS" \
		-test.fuzzminimizetime 20x -test.fuzzcachedir "$corpora/$1"
)

status=0 built=
while read -r package target; do
	log=$results/${package//\//-}-$target.log
	if [ "$package" != "$built" ]; then
		go test -c -fuzz . -o "$program" "./$package"
		built=$package
	fi
	outcome=ok
	search "$package" "$target" >"$log" 2>&1 </dev/null || outcome=FAIL status=1
	inputs=$(grep -o 'execs: [0-9]*' "$log" | tail -n 1 || true)
	echo "$outcome $package $target ($FUZZTIME, ${inputs:-no execs})" | tee -a "$results/results.txt"
done <<<"$all"
exit $status
