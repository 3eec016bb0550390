package step

import (
	"fmt"
	"math"
	"strings"
	"sync"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/shard"
)

// Package sim tests the same job on several nodes.
func TestSharedPrefixesGiveOneStateOnAnyKernelsThreadsAndMemory(t *testing.T) {
	const recorded = "9c8758e96f167f1835e701a8b4e0b51dba4c4058e01fbeb4c90b3e52b01cf192"
	j, data, err := testjobs.Prompted("numerics: 6")
	task := must(NewTask(must(j, err)(t), data, nil))(t)
	if got := everywhere(t, task, true); got != recorded {
		t.Errorf("the final state is %s, recorded is %s", got, recorded)
	}
	for _, bytes := range []int{0, math.MaxInt} {
		e := newEngine(task, 1, allotment{workers: 1, workspace: bytes})
		r := soloOn(NewPool(e), task.Start())
		t.Cleanup(r.Close)
		e.workers[0].ws.ShareWith(&crowd{sync.Pool{New: func() any { return new(kernel.Scratch) }}})
		if got := fmt.Sprintf("%x", must(r.fit(t.Context(), nil))(t).State); got != recorded {
			t.Errorf("with helpers and a limit of %d bytes, the final state is %s", bytes, got)
		}
	}
}

func TestMemoryAndCostsCountASharedPrefixOnce(t *testing.T) {
	t.Parallel()
	const micro = 8
	for _, c := range []struct{ prompts, endings int }{{1, 1}, {3, 1}, {1, 64}} {
		var lines string
		for i := range 64 {
			system := strings.Repeat(string(rune('a'+i%c.prompts)), 150) + fmt.Sprintf("%c%c", 'a'+i%c.endings%8, 'a'+i%c.endings/8)
			lines += fmt.Sprintf(`{"prompt": [{"role": "system", "content": %q}, {"role": "user", "content": "%c%c"}], "completion": "a"}`+"\n", system, 'a'+i%8, 'a'+i/8)
		}
		task := taskOfChats(t, lines, 256, fmt.Sprintf("batch: {global: 48, microbatch: %d}", micro))
		w, most := NewEngine(task, 1).workers[0], 0
		for mb := range task.Plan.Microbatches(0) {
			most = max(most, must(w.countTokens(0, shard.Range{Lo: mb, Hi: mb + 1}))(t))
		}
		if planned := micro * task.longest(); most > planned || 10*planned > 11*most || most > (c.prompts+1)*task.Train.Info().Longest {
			t.Errorf("%+v: a microbatch has up to %d tokens, and memory for %d", c, most, planned)
		}
		task.surveyed = task.surveyLengths()
		if planned := micro * task.plannedLength(); planned < most || task.surveyed.mean == 0 || task.surveyed.longest > task.longest() {
			t.Errorf("%+v: a microbatch has up to %d tokens, and the survey finds %d", c, most, micro*task.surveyed.longest)
		}
	}
}
