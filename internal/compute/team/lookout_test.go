package team

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/sys/cputime"
)

func TestSearchesInVainTakeASmallPartOfTheTime(t *testing.T) {
	l := lookout{threads: 1}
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
	if most := int((mostCredit + max(time.Since(begun), cputime.Used())/creditShare) / shortSearch); searches > most {
		t.Errorf("%d searches in vain, want at most %d", searches, most)
	}
}

func TestOnlyShortSearchesAreFree(t *testing.T) {
	for spent, price := range map[time.Duration]time.Duration{shortSearch: 0, shortSearch + time.Millisecond: time.Millisecond} {
		l := lookout{credit: mostCredit, begun: time.Now(), spent: spent}
		if l.found(); l.credit != mostCredit-price {
			t.Errorf("a success after %v has cost %v, want %v", spent, mostCredit-l.credit, price)
		}
	}
}

// A thread that sees loops come and go, and gets no part of any, doesn't poll for ever.
func TestASearchEndsUnlessSomethingIsFound(t *testing.T) {
	l := lookout{threads: 1, credit: mostCredit}
	for l.poll(func() bool { return true }) {
	}
	if l.credit != reserve {
		t.Errorf("the credit is %v after one search in vain, want %v", l.credit, reserve)
	}
}
