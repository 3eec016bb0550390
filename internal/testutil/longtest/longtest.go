// Package longtest marks long tests, which run only if DLNODE_LONG_TESTS is set, as in .ci/run and make test-long.
// Only test files may use it, since the command in the directory list looks for long tests only there.
package longtest

import (
	"fmt"
	"os"
	"testing"
)

// Variable is the environment variable that enables long tests.
const Variable = "DLNODE_LONG_TESTS"

// Enabled reports whether long tests run.
func Enabled() bool { return os.Getenv(Variable) != "" }

// Rest reports whether the short tests have already run, as they have in make test-rest. A test that runs many scripts
// then leaves out those that are the same in both runs.
func Rest() bool { return os.Getenv(Variable) == "only" }

// Or returns long if long tests run, and short otherwise. Tests use it to choose their size.
func Or[T any](short, long T) T {
	if Enabled() {
		return long
	}
	return short
}

// Only skips a test unless long tests run.
func Only(t testing.TB) {
	t.Helper()
	if !Enabled() {
		t.Skip("long test: set DLNODE_LONG_TESTS=1")
	}
}

// OnlyOrRaced is [Only] for a test of concurrent code, which also runs under the race detector.
func OnlyOrRaced(t testing.TB) {
	t.Helper()
	if !Raced {
		Only(t)
	}
}

// Case marks a subtest as long or short. A short one is skipped if the short tests have already run, so its parent must
// not depend on it.
func Case(t testing.TB, long bool) {
	t.Helper()
	switch {
	case long:
		Only(t)
	case Rest():
		t.Skip("short test: make test runs it")
	}
}

// Condition implements the conditions [long] and [longorraced] of test scripts.
func Condition(name string) (bool, error) {
	switch name {
	case "long":
		return Enabled(), nil
	case "longorraced":
		return Enabled() || Raced, nil
	}
	return false, fmt.Errorf("unknown condition %s", name)
}
