package team

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/sys/cputime"
)

func TestFailedSearchesTakeASmallPartOfTheTime(t *testing.T) {
	l := spinner{threads: 1}
	searches, started := 0, time.Now()
	for range 10000 {
		polled := false
		if l.poll(func() bool { polled = true; return false }) {
			t.Fatal("found something that is not there")
		}
		if polled {
			searches++
		}
	}
	if most := int((maxCredit + max(time.Since(started), cputime.Used())/creditShare) / shortSearch); searches > most {
		t.Errorf("%d searches in vain, want at most %d", searches, most)
	}
}

func TestOnlyShortSearchesAreFree(t *testing.T) {
	for spent, price := range map[time.Duration]time.Duration{shortSearch: 0, shortSearch + time.Millisecond: time.Millisecond} {
		l := spinner{credit: maxCredit, started: time.Now(), spent: spent}
		l.found()
		if l.credit != maxCredit-price {
			t.Errorf("a success after %v has cost %v, want %v", spent, maxCredit-l.credit, price)
		}
	}
}

// A thread that sees loops come and go, and gets no part of any, doesn't poll for ever.
func TestASearchEndsUnlessSomethingIsFound(t *testing.T) {
	l := spinner{threads: 1, credit: maxCredit}
	for l.poll(func() bool { return true }) {
	}
	if l.credit != reserve {
		t.Errorf("the credit is %v after one search in vain, want %v", l.credit, reserve)
	}
}
