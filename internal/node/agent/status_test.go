package agent

import (
	"testing"
	"time"
)

func TestSamplesOfACopiedStateAreNoSpeed(t *testing.T) {
	var s speed
	begin := time.Now()
	at := func(seconds int, samples uint64) { s.measure(begin.Add(time.Duration(seconds)*time.Second), samples) }
	at(0, 0)
	at(1, 0)
	s.skip()
	at(2, 1_000_000)
	at(3, 1_000_100)
	if s.rate != 100 {
		t.Errorf("a node that has copied a state reports %v samples per second, want 100", s.rate)
	}
}
