#!/usr/bin/env bash
# make test: runs the tests of all packages but the slow ones. Its arguments are flags of go test.
#
# Half of the time of "go test ./..." goes into compiling and linking more than a hundred test programs. So this script
# leaves out the packages below, unless they have changes that are not committed. The scripts of cmd/dlnode still run
# their code, and must keep a test of each promise in the README. "make test-all" and .ci/run leave out no package.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# The tests of these packages wait for networks, sweep over many inputs, or link the large libraries of file formats,
# gRPC and S3, which takes seconds for each package.
slow='
	. allreduce/rpc chaos cluster cmd/dlnode/internal/bench e2e
	dataset dataset/pack dataset/table
	exchange/onnx exchange/transformers gonumblas
	internal/data/download internal/data/guess internal/data/hub internal/data/source internal/data/tabular
	internal/data/tagged
	internal/draft internal/evaluate internal/family internal/recipe internal/run
	internal/engine/diagnose internal/engine/inference internal/engine/locate internal/engine/task
	internal/launch/access internal/launch/chart internal/launch/fleet internal/launch/host internal/launch/runlog
	internal/launch/runner internal/launch/tuner internal/launch/ui
	internal/net/bucket internal/net/bucket/s3test
	internal/node/agent internal/node/journal internal/node/pull internal/node/startup
	internal/testutil/contract internal/testutil/release internal/testutil/rig
	observe observe/metrics observe/samples observe/tensorboard
	train/traintest tune tune/search
'

# Of these slow packages, the tests run that match core_tests: the recorded bits, the results of other frameworks, and
# each kind of fault.
core='internal/compute/kernel internal/engine/step nn sim'
core_tests='Recorded|PortableCode|MatchPyTorch|InKeras|^TestSeeds$|EveryWorldSize|BitFlipInMemory|SendsNodesToStandby'

# changed_files prints the files that differ from the last commit, and nothing outside of a clone.
changed_files() {
	git rev-parse --git-dir >/dev/null 2>&1 || return 0
	git diff --name-only --relative HEAD
	git ls-files --others --exclude-standard
}

# has_word reports whether a list contains a word.
has_word() { [[ " $1 " == *[[:space:]]"$2"[[:space:]]* ]]; }

changed=$(changed_files | sed -E 's,/testdata/.*|/[^/]*$,,') # their packages
packages=$(go list -find -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./...)
module=$(go list -m)
whole=() partly=() omitted=0
for package in $packages; do
	package=${package#"$module"/}
	[ "$package" != "$module" ] || package=.
	if has_word "$changed" "$package" || ! has_word "$slow $core" "$package"; then
		whole+=("./$package")
	elif has_word "$core" "$package"; then
		partly+=("./$package")
	else
		omitted=$((omitted + 1))
	fi
done

status=0
go test "$@" "${whole[@]}" || status=$?
if [ ${#partly[@]} -gt 0 ]; then
	go test -run "$core_tests" "$@" "${partly[@]}" || status=$?
fi
echo "$omitted slow packages were not tested, and ${#partly[@]} only in part: make test-all tests them" >&2
exit "$status"
