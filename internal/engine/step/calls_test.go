package step

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/train/report"
)

// A call is an epoch of a feed. Its batches are the first stored samples, multiplied by a scale.
type call struct {
	batches   int
	scale     float32
	evaluates bool
}

// callSolo returns a Solo at a state, whose feed has the batches of some calls.
func callSolo(t *testing.T, tr testjobs.Traced, task *Task, s *State, calls ...call) *Solo {
	t.Helper()
	var feed [][]byte
	var hash batches.Hash
	add := func(label batches.Label, scale float32) {
		x, labels := tr.Samples()
		x = x[:label.Samples*len(x)/len(labels)]
		for i := range x {
			x[i] *= scale
		}
		var encoded []byte
		encoded, hash = batches.Encode(hash, label, x, labels[:label.Samples])
		feed = append(feed, encoded)
	}
	for _, c := range calls {
		for range c.batches - 1 {
			add(batches.Label{Samples: testjobs.TracedBatch}, c.scale)
		}
		if c.batches > 0 {
			add(batches.Label{Flags: batches.IsLast, Samples: testjobs.TracedBatch}, c.scale)
		}
		validation := batches.Label{Flags: batches.Validates | batches.IsLast}
		if c.evaluates {
			validation.Samples = testjobs.TracedTestedBatch
		}
		add(validation, c.scale)
	}
	block := must(batches.Decode(testjobs.Block(feed, 0, len(feed)), task.FeedLayout()))(t)
	return fedSolo(t, task, s, block, 1)
}

// finishCall advances a Solo past the batches of its next call, and returns the loss after each state change.
func finishCall(t *testing.T, r *Solo, c call) (losses []report.Number) {
	t.Helper()
	first := r.state.Feed.Batches
	for done := 0; done < c.batches; {
		done += r.task.scheme.batches()
		losses = append(losses, must(LogsAfter(t.Context(), r, first+uint64(done)))(t)[0])
	}
	if logs := must(LogsAfter(t.Context(), r, first+uint64(c.batches)+1))(t); c.evaluates {
		losses = append(losses, logs[0])
	}
	return losses
}

func TestACallGivesTheSameBitsInANewRun(t *testing.T) {
	t.Parallel()
	const quantized = "sync: {local_steps: 1}"
	for name, tr := range map[string]testjobs.Traced{
		"exact gradients":     {},
		"quantized gradients": {Pooled: 2, Features: 20, More: quantized},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			isIndependent := func(calls bool) bool {
				tr.Fed, tr.Calls, tr.Epochs = true, calls, 9
				task := must(openTraced(t, tr))(t)
				first, second := call{batches: 4, scale: 1e-9}, call{batches: 6, scale: 1}
				straight := callSolo(t, tr, task, task.Start(), first, second)
				finishCall(t, straight, first)

				start := task.Start()
				copy(start.params, straight.state.params)
				for i, slot := range straight.state.slots {
					copy(start.slots[i], slot)
				}
				anew := callSolo(t, tr, task, start, second)
				hasSameLogs := slices.Equal(finishCall(t, anew, second), finishCall(t, straight, second))
				hasSameExponents := slices.Equal(anew.state.GradExps, straight.state.GradExps)
				return hasSameLogs && hasSameExponents && slices.Equal(anew.state.params, straight.state.params)
			}
			if !isIndependent(true) {
				t.Error("the second call depends on the run that has computed the first")
			}
			if tr.Pooled > 0 && isIndependent(false) {
				t.Error("the epochs are independent without feed.calls too, so this test shows nothing")
			}
		})
	}
}

func TestOnlyACallWithAValidationHasOnlyEvaluated(t *testing.T) {
	t.Parallel()
	tr := testjobs.Traced{Fed: true, Calls: true, Epochs: 9}
	task := must(openTraced(t, tr))(t)
	calls := []call{{batches: 1, scale: 1, evaluates: true}, {batches: 2, scale: 1}}
	r := callSolo(t, tr, task, task.Start(), calls...)
	for i, c := range calls {
		losses := finishCall(t, r, c)
		if got := HasOnlyEvaluated(task, r.state); got != c.evaluates {
			t.Errorf("HasOnlyEvaluated is %t after call %d", got, i)
		}
		epoch := r.state.History[i]
		want := []report.Number{epoch.Train[0]}
		if c.evaluates {
			want = append(want, epoch.Validation[0])
		}
		if got := losses[c.batches-1:]; !slices.Equal(got, want) {
			t.Errorf("call %d ends with the losses %v, but the history has %v", i, got, want)
		}
	}
}

func TestACallMayEvaluateWithoutAStep(t *testing.T) {
	t.Parallel()
	tr := testjobs.Traced{Fed: true, Calls: true, Epochs: 9}
	task := must(openTraced(t, tr))(t)
	evaluation, training := call{scale: 1, evaluates: true}, call{batches: 2, scale: 1}
	calls := []call{evaluation, training, evaluation, evaluation}
	r := callSolo(t, tr, task, task.Start(), calls...)
	var losses []report.Number
	for i, steps := range []uint64{0, 2, 2, 2} {
		logs := finishCall(t, r, calls[i])
		losses = append(losses, logs[len(logs)-1])
		s := must(FromSnapshot(task, Snapshot(task, r.state)))(t)
		if len(CompleteEpochs(s)) != i+1 || s.Step != steps || HasOnlyEvaluated(task, s) != calls[i].evaluates {
			t.Errorf("call %d ends after %d steps with the history %v", i, s.Step, s.History)
		}
	}
	if !(losses[2] < losses[0]) {
		t.Errorf("the evaluations before and after the training have the losses %v and %v", losses[0], losses[2])
	}
}

func TestTheStateOfACallWithoutAnySamplesIsOffered(t *testing.T) {
	t.Parallel()
	tr := testjobs.Traced{Fed: true, Calls: true, Epochs: 9}
	task := must(openTraced(t, tr))(t)
	calls := []call{{batches: 1, scale: 1, evaluates: true}, {}}
	r := callSolo(t, tr, task, task.Start(), calls...)
	for _, c := range calls {
		finishCall(t, r, c)
	}
	if s := r.state; len(s.History) != 2 || !s.Feed.Pauses || !IsAtEpochEnd(s) || HasOnlyEvaluated(task, s) {
		t.Errorf("it ends with %+v", s.Meta)
	}
}

func TestOnlyAProgramWithCallsMayLackATrainStep(t *testing.T) {
	t.Parallel()
	onlyTests := func(file *program.File) {
		for i, s := range file.Steps {
			file.Steps[i] = testjobs.Traced{}.Step(program.Test, s.BatchSize)
		}
	}
	for _, calls := range []bool{true, false} {
		_, err := openTraced(t, testjobs.Traced{Fed: true, Calls: calls, Epochs: 1, Edit: onlyTests})
		if (err == nil) != calls {
			t.Errorf("with calls: %t, the error is %v", calls, err)
		}
	}
}

func TestACallHasNoLargerTrainingBatchThanTheJob(t *testing.T) {
	t.Parallel()
	task := must(openTraced(t, testjobs.Traced{Fed: true, Calls: true, Epochs: 1}))(t)
	for kind, isAllowed := range map[program.Kind]bool{program.Train: false, program.Test: true} {
		a := &Attempt{Kind: Update, Fed: &batches.Label{Samples: testjobs.TracedBatch + 1}}
		if kind == program.Test {
			a.Kind, a.Fed.Flags = Evaluate, batches.Validates
		}
		if err := CheckLabel(task, a); (err == nil) != isAllowed {
			t.Errorf("a larger batch of the kind %v gives the error %v", kind, err)
		}
	}
}
