package inference_test

import (
	"errors"
	"math"
	"reflect"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

func TestAnyNumberOfPromptsIsAnsweredInTheMemoryOfOne(t *testing.T) {
	t.Parallel()
	p, how := writerModel(t, 80), inference.Sampling{MaxTokens: 30, Temperature: 1}
	var requests []inference.Request
	for i := range int32(21) {
		requests = append(requests, inference.Request{Prompt: slices.Repeat([]int32{i}, 40)})
	}
	want, ample, err := p.CompleteInMemory(t.Context(), requests, how, math.MaxInt32, math.MaxInt32)
	if err != nil {
		t.Fatal(err)
	}
	_, one, err := p.CompleteInMemory(t.Context(), requests[:1], how, 0, math.MaxInt32)
	if err != nil {
		t.Fatal(err)
	}
	logits := int64(len(requests)) * 512 // bytes, which the estimate of a pass allows for the other sequences
	for _, c := range []struct{ spare, limit int64 }{{ample / 2, math.MaxInt32}, {ample / 4, math.MaxInt32}, {0, one + logits}} {
		got, used, err := p.CompleteInMemory(t.Context(), requests, how, c.spare, c.limit)
		if err != nil || !reflect.DeepEqual(got, want) || used > max(c.spare, one+logits) || 2*used < c.spare {
			t.Errorf("%+v: %d bytes are used, and %d by one prompt; same answers: %t (%v)", c, used, one, reflect.DeepEqual(got, want), err)
		}
	}
}

func TestASequenceThatCannotFitIsAnError(t *testing.T) {
	t.Parallel()
	p := writerModel(t, 80)
	complete := func(prompt, answer int, limit int64) (int64, error) {
		requests := []inference.Request{{Prompt: make([]int32, prompt), MaxTokens: answer}}
		_, used, err := p.CompleteInMemory(t.Context(), requests, inference.Sampling{}, 0, limit)
		return used, err
	}
	limit, err := complete(30, 3, math.MaxInt32) // one page
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		prompt, answer int
		want           string
	}{{70, 1, "generating a sequence of 70 tokens"}, {30, 0, "generating a sequence of 33 tokens"}} {
		used, err := complete(c.prompt, c.answer, limit)
		if short, ok := errors.AsType[*memlimit.Error](err); !ok || short.What != c.want || used > limit {
			t.Errorf("%+v: %d of %d bytes are used, and the error is %v", c, used, limit, err)
		}
	}
}

func TestPredictionsGiveUpSamplesBeforeThreads(t *testing.T) {
	const sample = 100 << 20
	for spare, want := range map[int64][2]int{100 * sample: {4, 8}, 9 * sample: {4, 2}, 3 * sample: {3, 1}, -sample: {1, 1}} {
		if threads, micro := inference.FitPredictions(4, 8, sample, spare); [2]int{threads, micro} != want {
			t.Errorf("%d bytes: %d threads take %d samples each, want %v", spare, threads, micro, want)
		}
	}
}
