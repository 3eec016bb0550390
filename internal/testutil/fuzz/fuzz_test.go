package fuzz

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/sys/cores"
)

func TestWorkOutOfProportionToItsInputFails(t *testing.T) {
	allocate := func() { runtime.KeepAlive(make([]byte, 8<<20)) }
	compute := func() {
		for start := cores.CPUTime(); cores.CPUTime() < start+50*time.Millisecond; {
			runtime.Gosched()
		}
	}
	for _, c := range []struct {
		budget Budget
		work   func()
		want   string
	}{
		{Budget{Bytes: 1 << 20, Time: time.Minute}, allocate, "has allocated"},
		{Budget{Bytes: 1 << 30, Time: time.Millisecond}, compute, "of processor time"},
	} {
		if err := c.budget.check(10, c.work); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("a small input: got %v, want %q", err, c.want)
		}
		if err := c.budget.check(1<<20, c.work); err != nil {
			t.Errorf("a large input: %v", err)
		}
	}
}
