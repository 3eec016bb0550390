package team

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/sys/cores"
)

func TestFailedSearchesTakeASmallPartOfTheTime(t *testing.T) {
	l := spinner{income: &income{awake: func() int { return 1 }}}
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
	if most := int((maxCredit + max(time.Since(started), cores.CPUTime())/creditShare) / shortSearch); searches > most {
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

func TestASleepingThreadEarnsNothing(t *testing.T) {
	l := spinner{income: &income{awake: func() int { return 1 }, counted: time.Now().Add(time.Hour)}}
	wake := make(chan struct{})
	go func() {
		l.income.sum.Add(int64(maxCredit))
		close(wake)
	}()
	l.sleep(wake)
	if l.poll(func() bool { return true }) {
		t.Errorf("the thread polls with a credit of %v", l.credit)
	}
}

func TestIncomeIsSharedByTheThreadsThatAreAwake(t *testing.T) {
	var incomes [2]time.Duration
	for cores.CPUTime() < time.Millisecond { // a process may start within one tick of that clock
	}
	for i, awake := range []int{1 << 10, 1 << 20} {
		incomes[i] = (&income{awake: func() int { return awake }}).total(time.Now())
	}
	if incomes[0] < 100*incomes[1] || incomes[0] == 0 {
		t.Errorf("the income is %v, and %v if a thousand times as many threads are awake", incomes[0], incomes[1])
	}
}

// A thread that sees loops come and go, and gets no part of any, doesn't poll for ever.
func TestASearchEndsUnlessSomethingIsFound(t *testing.T) {
	l := spinner{income: &income{awake: func() int { return 1 }}, credit: maxCredit}
	for l.poll(func() bool { return true }) {
	}
	if l.credit != reserve {
		t.Errorf("the credit is %v after one search in vain, want %v", l.credit, reserve)
	}
}
