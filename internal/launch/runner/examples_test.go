package runner

import (
	"testing"

	"github.com/dlnode/dlnode/train"
)

func TestExampleAnswersHoldUpNoClusterUnlessItsPageIsOpen(t *testing.T) {
	t.Parallel()
	closed, open := func() bool { return false }, func() bool { return true }
	for _, c := range []struct {
		about       string
		page        func() bool
		world       int
		coordinator string
		scored      bool
		want        [3]bool // before training, after an epoch, after the last one
	}{
		{"alone without a page", nil, 1, "self", false, [3]bool{false, false, true}},
		{"alone with a page and scores", closed, 1, "self", true, [3]bool{false, true, false}},
		{"the coordinator", closed, 8, "self", false, [3]bool{false, false, true}},
		{"the coordinator, with scores", closed, 8, "self", true, [3]bool{}},
		{"a worker", closed, 8, "other", false, [3]bool{}},
		{"a worker whose page is open", open, 8, "other", false, [3]bool{true, true, true}},
		{"an open page, with scores", open, 8, "other", true, [3]bool{true, true, false}},
	} {
		a := &answerPolicy{watched: c.page}
		a.scored.Store(c.scored)
		a.follow(train.Line{Progress: &train.Progress{Node: "self", Coordinator: c.coordinator, World: c.world}})
		a.follow(train.Line{Progress: &train.Progress{Node: "self"}}) // between two views
		if got := [3]bool{a.wanted(0, false), a.wanted(1, false), a.wanted(2, true)}; got != c.want {
			t.Errorf("%s: answers are wanted at %v, want %v", c.about, got, c.want)
		}
	}
}
