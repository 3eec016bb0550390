package team

import (
	"testing"
	"time"
)

func TestSearchesInVainTakeASmallPartOfTheTime(t *testing.T) {
	var l lookout
	searches, begun := 0, time.Now()
	for range 10000 {
		polled := false
		if l.poll(func() bool { polled = true; return false }) {
			t.Fatal("found something that is not there")
		}
		if polled {
			searches++
		}
	}
	if most := int((mostCredit + time.Since(begun)/workShare) / pollFor); searches > most {
		t.Errorf("%d searches in vain, want at most %d", searches, most)
	}
	l.counted = l.counted.Add(-time.Hour)
	if l.poll(func() bool { return false }); l.credit != mostCredit-pollFor {
		t.Errorf("after an hour, the credit is %v, want %v", l.credit+pollFor, mostCredit)
	}
}

// A thread that sees loops come and go, and gets no part of any, doesn't poll for ever.
func TestASearchEndsUnlessSomethingIsFound(t *testing.T) {
	var l lookout
	for l.poll(func() bool { return true }) {
	}
	if l.credit != mostCredit-pollFor {
		t.Errorf("the credit is %v after one search in vain, want %v", l.credit, mostCredit-pollFor)
	}
}
