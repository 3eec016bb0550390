package step

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/shard"
)

// normalizedJob has a last batch of seven samples. Its arguments are layers, a microbatch and further fields.
const normalizedJob = `data: {synthetic: {samples: 47, test_samples: 1, features: 48, classes: 3}}
model:
  - reshape: {target_shape: [4, 4, 3]}
%s  - flatten
  - dense: {units: 3, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {sgd: 0.05}
batch: {global: 20, microbatch: %d}
epochs: 2
%s`

const synchronized = "synchronized: true"

// randomNormalizedLayers returns layers with at least one synchronized normalization that is trained.
func randomNormalizedLayers(r *rand.Rand) string {
	const norm = "batch_normalization: {" + synchronized + ", momentum: 0.5%s}"
	const conv = "conv2d: {filters: 3, kernel_size: 3, padding: same%s}"
	choices := []string{
		fmt.Sprintf(norm, ""),
		fmt.Sprintf(norm, ", center: false, scale: false"),
		fmt.Sprintf(norm, ", trainable: false"),
		fmt.Sprintf(conv, ""),
		fmt.Sprintf(conv, ", trainable: false"),
		"activation: tanh",
		"dropout: 0.2",
		fmt.Sprintf("residual: {layers: [{"+conv+"}, {"+norm+"}, {activation: gelu}]}", "", ""),
		fmt.Sprintf("residual: {layers: [{"+norm+"}, {"+conv+"}], shortcut: [{"+norm+"}]}", "", "", ""),
	}
	layers := []string{choices[0]}
	for range 1 + r.IntN(5) {
		layers = slices.Insert(layers, r.IntN(len(layers)+1), choices[r.IntN(len(choices))])
	}
	return "  - " + strings.Join(layers, "\n  - ") + "\n"
}

// An ordinary normalization of one microbatch with all samples is compared with PyTorch in package nn.
func TestSynchronizedMicrobatchesTrainAsOneWholeBatch(t *testing.T) {
	t.Parallel()
	for seed := range uint64(longtest.Or(20, 200)) {
		r := rand.New(rand.NewPCG(seed, 126))
		layers, microbatch := randomNormalizedLayers(r), 1+r.IntN(9)
		ordinary := strings.ReplaceAll(layers, synchronized, "synchronized: false")
		want := finalState(t, textTask(t, normalizedJob, ordinary, 20, "")).params
		got := finalState(t, textTask(t, normalizedJob, layers, microbatch, "")).params
		for i := range want {
			if !(math.Abs(float64(got[i]-want[i])) < 1e-4) {
				t.Fatalf("seed %d: parameter %d is %v, want %v, with microbatches of %d and\n%s",
					seed, i, got[i], want[i], microbatch, layers)
			}
		}
		recomputing := textTask(t, normalizedJob, layers, microbatch, "gradient_checkpointing: true")
		s := solo(t, recomputing, 1+r.IntN(4))
		if must(s.fit(t.Context(), nil))(t); !slices.Equal(s.state.params, got) {
			t.Fatalf("seed %d: recomputation changes the bits of\n%s", seed, layers)
		}
	}
}

func TestAnOffsetOfTheInputDoesNotSpoilTheVariance(t *testing.T) {
	t.Parallel()
	const layers = "  - rescaling: {scale: 1, offset: 10000}\n  - batch_normalization: {momentum: 0, %s}\n"
	want := finalState(t, textTask(t, normalizedJob, fmt.Sprintf(layers, "synchronized: false"), 20, "")).params
	got := finalState(t, textTask(t, normalizedJob, fmt.Sprintf(layers, synchronized), 3, "")).params
	for i := range want {
		if !(math.Abs(float64(got[i]-want[i])) < 1e-5*(1+math.Abs(float64(want[i])))) {
			t.Fatalf("parameter %d is %v, want %v", i, got[i], want[i])
		}
	}
}

func TestALargeExchangeTrainsAsOneWholeBatch(t *testing.T) {
	t.Parallel()
	const layers = "  - up_sampling2d: {size: 20}\n  - prelu\n  - flatten\n  - batch_normalization: {%s}\n" +
		"  - reshape: {target_shape: [400, 48]}\n  - global_average_pooling1d\n"
	task := textTask(t, normalizedJob, fmt.Sprintf(layers, synchronized), 3, "")
	if lengths := task.Trained.Exchanges(); len(lengths) != 2 || slices.Min(lengths) <= LargeExchange {
		t.Fatalf("the exchanges have the lengths %v", lengths)
	}
	want := finalState(t, textTask(t, normalizedJob, fmt.Sprintf(layers, "synchronized: false"), 20, "")).params
	for i, got := range finalState(t, task).params {
		if !(math.Abs(float64(got-want[i])) < 1e-5) {
			t.Fatalf("parameter %d is %v, want %v", i, got, want[i])
		}
	}
}

func TestALargeSumIsPreciseInEachBlock(t *testing.T) {
	t.Parallel()
	const seed, length, microbatches = 126, LargeExchange + 300, 9
	r := rand.New(rand.NewPCG(seed, 0))
	scales := []float64{0, 1e-300, 1e-30, 1, 1e30, 1e300, math.Inf(1), math.NaN()}
	scaleOf := func(i int) float64 { return scales[i/gridBlock%len(scales)] }
	parts, summaries, want := make([][]float64, microbatches), make([][]byte, microbatches), make([]float64, length)
	for mb := range parts {
		for i := range length {
			parts[mb] = append(parts[mb], scaleOf(i)*(2*r.Float64()-1))
			want[i] += parts[mb][i]
		}
		summaries[mb] = appendPart(nil, parts[mb])
	}
	s, sent := newLargeSum(length, summaries), uint64(0)
	for _, part := range parts {
		sent += s.add(part)
	}
	splitTotals(0, len(s.terms), s.terms, nil, s.totals)
	got, received := s.result()
	if received != sent {
		t.Errorf("seed %d: the totals sum to %x, and the terms to %x", seed, received, sent)
	}
	for i := range got {
		isFinite := !math.IsNaN(scaleOf(i)) && !math.IsInf(scaleOf(i), 0)
		if math.IsNaN(got[i]) == isFinite || math.Abs(got[i]-want[i]) > 2e-12*scaleOf(i)+1e-280 {
			t.Fatalf("seed %d: value %d is %v, want %v", seed, i, got[i], want[i])
		}
	}
}

func TestAMessageOfAnotherExchangeIsRejected(t *testing.T) {
	t.Parallel()
	task := testTask(t, wholeJob("synchronized"))
	s, e := task.Start(), NewEngine(task, 1)
	defer e.Abandon()
	a, all := NextAttempt(task, s), shard.Range{Hi: MostUnits(task)}
	a.InGroup = true
	message := must(e.Compute(t.Context(), a, all, s.params, nil))(t).Exchange
	later := slices.Clone(message)
	later[exchangeLabelLen-4]++
	for name, bad := range map[string][]byte{"empty": nil, "short": message[:len(message)-8], "later": later} {
		err := ReceiveExchange(task, a, AnonymousView(1), []shard.Range{all}, [][]byte{bad})
		if err == nil || !strings.Contains(err.Error(), "rank 0 is out of sync") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestAnAbandonedAttemptLeavesNoTrace(t *testing.T) {
	t.Parallel()
	task := testTask(t, wholeJob("synchronized"))
	s, all := task.Start(), shard.Range{Hi: MostUnits(task)}
	want := must(NewEngine(task, 1).Compute(t.Context(), NextAttempt(task, s), all, s.params, nil))(t).Grad.Ints()
	p := NewPool(NewEngine(task, 2))
	defer p.Close()
	runtime.LockOSThread() // as the main goroutine of a program with a window does
	defer runtime.UnlockOSThread()
	for exchanges := range task.Exchanges() {
		a := NextAttempt(task, s)
		a.InGroup = true
		for done := 0; done <= exchanges; done++ {
			message := must(p.computeAndWait(t.Context(), a, all, s.params))(t).Exchange
			if err := ReceiveExchange(task, a, AnonymousView(1), []shard.Range{all}, [][]byte{message}); err != nil {
				t.Fatal(err)
			}
		}
		if exchanges%2 == 1 {
			cancelled, cancel := context.WithCancel(t.Context())
			cancel()
			if _, err := p.computeAndWait(cancelled, a, all, s.params); !errors.Is(err, context.Canceled) {
				t.Errorf("a cancelled computation ends with %v", err)
			}
		}
		if got := must(p.computeAndWait(t.Context(), NextAttempt(task, s), all, s.params))(t).Grad.Ints(); got != want {
			t.Errorf("after exchange %d of another attempt, the sum is %x, want %x", exchanges, got, want)
		}
	}
}

// A node that exits cancels its computation, and closes the pool while a pass is still in an operation.
func TestAPoolMayBeClosedDuringAPass(t *testing.T) {
	t.Parallel()
	task := testTask(t, wholeJob("synchronized"))
	s, e := task.Start(), NewEngine(task, 1)
	p := NewPool(e)
	ctx, cancel := context.WithCancel(t.Context())
	isInPass, ended := make(chan struct{}), make(chan error, 1)
	e.InjectPartFault(func(_ *Attempt, microbatch, exchange int, _ []float64) {
		if microbatch == 1 && exchange == 1 {
			close(isInPass)
			<-p.started // until Close has begun
		}
	})
	p.Compute(ctx, NextAttempt(task, s), shard.Range{Hi: 3}, s.params, nil, func(_ Contribution, err error) {
		ended <- err
	})
	<-isInPass
	cancel()
	p.Close()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("the computation ends with %v", err)
	}
}

func TestThePartsOfAStepWithExchangesCanBeRecomputed(t *testing.T) {
	t.Parallel()
	task := testTask(t, wholeJob("synchronized"))
	if _, _, end := recompute(t, task, nil, 2); end != must(Fit(t.Context(), task, 1, nil))(t).State {
		t.Error("the recomputed run ends in another state")
	}
}

// recomputableTask returns a task with exchanges and five microbatches, whose activations can be recomputed.
func recomputableTask(t *testing.T) *Task {
	t.Helper()
	const block = "  - residual: {layers: [conv2d: {filters: 16, kernel_size: 1}, " +
		"batch_normalization: {synchronized: true}, conv2d: {filters: 16, kernel_size: 1}]}\n"
	layers := "  - conv2d: {filters: 16, kernel_size: 1}\n  - up_sampling2d: {size: 12}\n" + strings.Repeat(block, 6)
	return textTask(t, normalizedJob, layers, 4, "")
}

func TestAllMicrobatchesStayWithinTheMemoryPlan(t *testing.T) {
	t.Parallel()
	task := recomputableTask(t)
	m, s, all := task.Memory(), task.Start(), shard.Range{Hi: 5}
	var want []float64
	for _, room := range []int64{5 * m.Worker, (5*m.Worker + task.leastWorkerBytes()) / 2, task.leastWorkerBytes()} {
		spare := programBytes + m.Copy + m.Sum + m.Mean + room
		p := NewPool(newEngine(task, 1, task.trainer.allot(task, 1, 1, func() int64 { return spare })))
		got := must(p.computeAndWait(t.Context(), NextAttempt(task, s), all, s.params))(t).Grad.Memory()
		p.Close()
		if want == nil {
			want = got
		}
		used, recomputes := engineBytes(p.engine)-m.Sum, strings.Contains(p.engine.MemoryNote(), "recomputing")
		if used > room || recomputes != (room < 5*m.Worker) || !slices.Equal(got, want) {
			t.Errorf("%d of %d bytes are used, with the note %q; same sum: %t",
				used, room, p.engine.MemoryNote(), slices.Equal(got, want))
		}
	}
}

func TestSynchronizedLayersRejectSync(t *testing.T) {
	t.Parallel()
	for _, section := range []string{"sync: {local_steps: 1}", "sync: {virtual_workers: 1, local_steps: 1}"} {
		_, err := openTask(t, parseJob(t, normalizedJob, "  - batch_normalization: {synchronized: true}\n", 4, section))
		if err == nil || !strings.Contains(err.Error(), "cannot share the statistics") {
			t.Errorf("%s: got %v", section, err)
		}
	}
	const frozen = "  - batch_normalization: {synchronized: true, trainable: false}\n"
	if task := textTask(t, normalizedJob, frozen, 4, "sync: {local_steps: 1}"); task.Exchanges() > 0 {
		t.Errorf("a frozen layer has %d exchanges", task.Exchanges())
	}
}
