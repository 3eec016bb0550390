package step

import (
	"errors"
	"slices"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/train/report"
)

// layerTrainer is the trainer of a job with layers. A pass runs Task.Trained forward and backward, its losses and
// metrics are fixed-point sums, and the stepping gives the mean to an optimizer.
//
// Its longer methods are in the files of their subjects, such as allotment.go and weights.go.
type layerTrainer struct {
	stepping  layerStepping
	exchanges []exchangeSize // of the layers in an update
}

// useLayers is setTrainer for a job with layers.
func (t *Task) useLayers() (err error) {
	l := &layerTrainer{}
	t.trainer = l
	for _, length := range t.Trained.Exchanges() {
		l.exchanges = append(l.exchanges, exchangeSize{Values: length})
		t.messages.exchangedBytes += 8 * int64(length)
	}
	t.messages.exchanges, t.messages.usualExchanges = l.exchanges, len(l.exchanges)
	var weights []exact.Window
	end := 0
	for _, w := range t.Trained.Tensors() {
		start := end
		if !w.Sparse { // a sparse table has a grid, but no elements in the vector
			end += w.Len
		}
		t.windows = append(t.windows, exact.Window{Lo: start, Hi: end})
		if w.Use == nn.Weight {
			weights = append(weights, exact.Window{Lo: start, Hi: end})
		}
	}
	if err := t.checkAttachedLen(); err != nil {
		return err
	}
	if l.stepping, err = newLayerStepping(t); err != nil {
		return err
	}
	t.scheme = newScheme(t.Job, l.stepping, weights)
	t.windows = append(t.windows, l.stepping.furtherWindows()...)
	return nil
}

func (*layerTrainer) prepare(*batches.Batch) {}

func (*layerTrainer) bind(_ *Task, _ *State, a *Attempt) error {
	if a.Fed != nil && slices.ContainsFunc(a.Fed.Each(), func(l batches.Label) bool { return l.Program != "" }) {
		return errors.New("it has a program, but the job has none")
	}
	if slices.ContainsFunc(a.fed, func(f *fedBatch) bool { return f.batch.Tensors != nil }) {
		return errors.New("it has the tensors of a step, but the job has no program")
	}
	a.checkedStep = max(a.Step, 1) - 1
	return nil
}

// validationBatchSize puts all samples into one batch, since they do not affect each other.
func (*layerTrainer) validationBatchSize(t *Task) int { return max(1, t.EvalPlan.N) }

func (*layerTrainer) fedMicrobatch(t *Task) int { return t.Plan.Micro }

func (l *layerTrainer) newPasses(int) passes { return &layerPasses{exchanges: l.exchanges} }

func (l *layerTrainer) exchangesOf(a *Attempt) []exchangeSize {
	if a.Kind != Update {
		return nil
	}
	return l.exchanges
}

func (*layerTrainer) mostMicrobatches(t *Task) int { return t.maxUnits() }

func (*layerTrainer) appendResults(header []byte, _ *Attempt, _ *Contribution) []byte { return header }

func (*layerTrainer) cutResults(header []byte, _ *Attempt, _ *Verdict) ([]byte, error) {
	return header, nil
}

func (*layerTrainer) checkResults(*Attempt, *Verdict) error { return nil }

func (*layerTrainer) carriedLen(*Attempt) int { return 0 }

func (l *layerTrainer) update(t *Task, s *State, a *Attempt, vd *Verdict, mean Gradient, parallel ParallelFor) {
	t.addToEpoch(s, a, vd)
	t.weighShortUpdate(s, a, mean)
	next := t.stabilityAfter(s, mean.Dense)
	l.stepping.apply(t, s, a, mean.Dense, parallel)
	t.updateTables(s, a, mean.Tables, parallel)
	copy(s.stability, next)
	commitGrids(s.TrainExps, vd.scalar, t.slacksOf(Update).scalar)
}

func (*layerTrainer) test(t *Task, s *State, a *Attempt, vd *Verdict, _ Gradient, _ ParallelFor) *Evaluation {
	if a.Fed == nil { // the only batch
		t.commitExponents(s, vd)
		return t.validated(s, a, vd)
	}
	if vd.Count > 0 {
		t.commitExponents(s, vd)
	}
	return t.addToValidation(s, a, vd)
}

func (l *layerTrainer) slotShape(t *Task) (vectors, length int) {
	return len(l.stepping.slots(t)), t.Trained.NumDenseParams()
}

func (l *layerTrainer) initState(t *Task, s *State) {
	s.Running = make([]report.Number, t.numSums(Update))
	s.watchedSlots = l.stepping.watchedSlots()
}

func (*layerTrainer) checkMeta(*Task, *Meta) error { return nil }

func (*layerTrainer) inheritSlots(t *Task, s *State, from *checkpoint.Snapshot) (bool, error) {
	return t.copySlots(s, from), nil
}

func (*layerTrainer) gradientLen(t *Task) int { return t.Trained.NumDenseParams() }

// nodeBytes counts the initial optimizer state, unless that consists of zeros.
func (*layerTrainer) nodeBytes(t *Task) int64 {
	switch {
	case t.start != nil && t.start.Inherited > 0:
		return t.slotBytes()
	case t.Optimizer.UsesEMA():
		return 4 * int64(t.Trained.NumDenseParams())
	}
	return 0
}

func (*layerTrainer) workspaceBytes(t *Task, f fusion) (least, most int64) {
	samples, length := t.Plan.Micro, t.longest()
	if f.microbatches > 0 {
		samples, length = t.shapeOf(f, max(f.tokens, samples*min(length, t.Trained.InputLen())))
	}
	a, b := t.Trained.WorkspaceBytes(samples, length)
	if t.surveyed.longest > 0 || f.microbatches > 0 {
		_, b = t.Trained.WorkspaceBytes(t.passShape(f))
	}
	return int64(a), int64(max(a, b))
}

func (l *layerTrainer) lockstepWorkers(t *Task) int {
	if len(l.exchanges) == 0 {
		return 0
	}
	return t.maxUnits()
}

func (l *layerTrainer) heldUnits(t *Task) int { return l.lockstepWorkers(t) }

// pausedBytes is 0, since each pass has a worker.
func (*layerTrainer) pausedBytes() int64 { return 0 }

func (*layerTrainer) shareBytes(t *Task, units, _ int) (least, most int64) {
	return int64(units) * t.recomputingWorkerBytes(), int64(units) * t.workerBytes(fusion{})
}

func (*layerTrainer) summary(t *Task) string { return t.Model.Table() }

func (l *layerTrainer) describeWindow(t *Task, i int) string { return l.stepping.describeWindow(t, i) }

func (*layerTrainer) nonfiniteRemedy() string {
	return "lower the learning rate (clip_norm and on_nonfinite: skip help only with rare spikes)"
}

func (*layerTrainer) scoredSplit(t *Task) string {
	switch {
	case t.Test != nil:
		return "test"
	case t.Validation != nil:
		return "validation"
	}
	return ""
}

func (*layerTrainer) subject(t *Task, s *State) *diagnose.Subject {
	if t.Feed.Training && t.Validation == nil { // the stored samples are only an example
		return nil
	}
	whole, params := t.Runnable(ModelParams(s))
	m := &diagnose.Subject{Task: whole, Params: params, Data: t.Train, Split: "train", Course: t.Course(&s.Meta)}
	if t.Validation == nil && t.StartsTrained() {
		m.Start = func() []float32 {
			_, params := t.Runnable(ModelParams(t.Start()))
			return params
		}
	}
	if t.Validation != nil {
		m.Data, m.Split = t.Validation, "validation"
		for i, v := range m.SavedResults() {
			m.Known = append(m.Known, report.Value{Name: t.Scalars()[i], Value: v})
		}
	}
	return m
}

func (*layerTrainer) predictor(t *Task, params []float32) *inference.Predictor {
	return inference.BesideTraining(t.Runnable(params))
}
