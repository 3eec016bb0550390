package longtest

import "testing"

// Together, make test and make test-rest run each case once.
func TestEachCaseRunsInOneOfTheTwoRuns(t *testing.T) {
	for _, c := range []struct {
		setting    string
		long, runs bool
	}{
		{"", false, true},
		{"", true, false},
		{"only", false, false},
		{"only", true, true},
		{"1", false, true},
		{"1", true, true},
	} {
		t.Setenv(Variable, c.setting)
		var test skipRecorder
		Case(&test, c.long)
		if test.skipped == c.runs {
			t.Errorf("with %s=%q, Case(t, %t) skips: %t", Variable, c.setting, c.long, test.skipped)
		}
	}
}

// A skipRecorder is a test that continues after Skip.
type skipRecorder struct {
	testing.TB
	skipped bool
}

func (*skipRecorder) Helper()       {}
func (r *skipRecorder) Skip(...any) { r.skipped = true }
