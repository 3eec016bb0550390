package step

import (
	"testing"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/engine/traced"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

func TestLongestHeader(t *testing.T) {
	task := simTask(t)
	longest := 0
	for _, k := range []Kind{Update, Evaluate, Farewell} {
		a := &Attempt{Kind: k}
		c := Contribution{Grad: exact.NewSum(task.windows, 1), Scalars: task.newScalars(k, 1)}
		if a.Kind == Update {
			a.GradExps = make([]int16, len(task.windows))
			c.Grad.Reset(a.GradExps)
		}
		n := len(EncodeHeader(task, a, c, Checksums{}, 0, 0, 0))
		if n != task.headerLen(k) {
			t.Errorf("the header of %v has %d bytes, headerLen returns %d", k, n, task.headerLen(k))
		}
		longest = max(longest, n)
	}
	if c := WithSizes(task, allreduce.Config{}); c.MaxElements != task.Model.NumParams() || c.MaxHeader != longest {
		t.Errorf("%d elements and headers of %d bytes, want %d and %d", c.MaxElements, c.MaxHeader, task.Model.NumParams(), longest)
	}
}

func TestTheHeadersOfAFedProgramHaveRoomForTheLargestMessageAndLittleMore(t *testing.T) {
	task, err := openTraced(t, testjobs.Traced{Fed: true, Epochs: 1})
	if err != nil {
		t.Fatal(err)
	}
	microbatches := task.trainer.mostMicrobatches(task)
	gathered := (traced.MaxMessageBytes - 4*LargeExchange) / microbatches
	largest := exchangeSize{Values: LargeExchange, GatheredBytes: gathered}
	least := exchangeLabelLen + microbatches*sentBytes(largest)
	if got := WithSizes(task, allreduce.Config{}).MaxHeader; got < least || got > least+1<<20 {
		t.Errorf("a header may have %d bytes, and the largest message has %d", got, least)
	}
}
