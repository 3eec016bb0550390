package diagnose

import (
	"fmt"
	"slices"
	"sort"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

// This file finds the settings of a job that cannot take effect in its run. testdata/settings.txt lists the condition of every field.

// idleSettings returns a warning for each such setting.
func idleSettings(t *task.Task) (all []string) {
	checks := []func(*task.Task) string{
		idleSchedule, idleSparseSchedule, idleStopping, idlePlateau, reversedMode, idleMomentum, idleClipping, idleMuon,
		idlePrecision, addedDropout, idleCheckpoints,
	}
	for _, check := range checks {
		all = appendText(all, check(t))
	}
	return append(all, idleFields(t)...)
}

// scheduleOf returns the learning rate schedule of a task, resolved for the length of its run.
func scheduleOf(t *task.Task) optim.Schedule {
	s, ok := fieldOf(t.Job.Optimizer, "learning_rate").(optim.Schedule)
	if !ok { // a custom optimizer may name it differently
		return optim.Constant(t.Optimizer.LR(0, t.StepsPerEpoch()))
	}
	return s.ForRun(t.TotalSteps(), t.StepsPerEpoch())
}

// peakOf returns the highest learning rate of a schedule.
func peakOf(s optim.Schedule) float64 { return slices.Max(append([]float64{s.Initial}, s.Values...)) }

// negligibleRate is the share of the initial learning rate below which steps hardly change the weights.
const negligibleRate = 1e-4

// idleSchedule finds a schedule that does not fit the length of the run.
func idleSchedule(t *task.Task) string { return misfitOf(t, t.Optimizer, scheduleOf(t)) }

// idleSparseSchedule is idleSchedule for the optimizer of the sparse tables.
func idleSparseSchedule(t *task.Task) string {
	s, ok := fieldOf(t.Job.SparseOptimizer, "learning_rate").(optim.Schedule)
	if !ok || len(t.TableOptimizers) == 0 {
		return ""
	}
	if text := misfitOf(t, t.TableOptimizers[0], s.ForRun(t.TotalSteps(), t.StepsPerEpoch())); text != "" {
		return "sparse_optimizer: " + text
	}
	return ""
}

// misfitOf describes how s, the resolved schedule of an optimizer, misses the length of the run. It returns "" if s
// fits.
func misfitOf(t *task.Task, o optim.Optimizer, s optim.Schedule) string {
	steps, perEpoch := t.TotalSteps(), t.StepsPerEpoch()
	warmup, decay := s.WarmupSteps+s.WarmupEpochs*perEpoch, s.DecaySteps+s.DecayEpochs*perEpoch
	learning := sort.Search(t.Job.Epochs, func(epoch int) bool { // a schedule that has reached 0 stays there
		return o.LR(uint64(epoch)*perEpoch, perEpoch) == 0
	})
	switch {
	case warmup >= max(2, steps): // any ratio is rounded up to one step
		return fmt.Sprintf("the warm-up takes %d steps, but the run has only %d, so the learning rate reaches %.3g instead of %g "+
			"(use warmup_ratio: 0.1 instead)", warmup, steps, s.At(steps-1, perEpoch), s.Initial)
	case s.Name == "step" && warmup+decay >= steps:
		return fmt.Sprintf("the learning rate would first drop after %d steps, but the run has only %d (lower decay_steps or decay_epochs)", warmup+decay, steps)
	case s.Name == "piecewise_linear": // a later boundary sets the slope, and the rate may rise again from 0
	case len(s.Boundaries) > 0 && warmup+slices.Max(s.Boundaries)+1 >= steps:
		return fmt.Sprintf("the learning rate never changes at the boundary %d, since the run has only %d steps (lower boundaries)", slices.Max(s.Boundaries), steps)
	case learning < t.Job.Epochs:
		return fmt.Sprintf("the learning rate is 0 after epoch %d of %d, where its schedule ends, so later epochs learn nothing "+
			"(for a new run, make the schedule as long as the run; for an existing run, use --fork RUN with a different --dir and a schedule for the remaining epochs)",
			learning, t.Job.Epochs)
	case s.DecayRate > 0 && warmup < steps/2 && s.At(steps/2, perEpoch) < negligibleRate*s.Initial:
		return fmt.Sprintf("the learning rate falls to %.2g in the first half of the run's %d steps, so the second half learns almost nothing "+
			"(lengthen the decay; decay_steps counts steps, and decay_epochs epochs)", s.At(steps/2, perEpoch), steps)
	}
	return ""
}

// firstStop returns the first epoch after which early stopping can end a run. The first monitored epoch always counts as an improvement.
func firstStop(es *job.EarlyStopping) int {
	if es.Baseline != nil { // an improvement that misses the baseline counts against the patience
		return es.StartFromEpoch + max(2, es.Patience)
	}
	return es.StartFromEpoch + 1 + max(1, es.Patience)
}

// idleStopping finds early stopping that can neither end the run nor choose its weights. With restore_best, a long patience is the way to
// train all epochs and keep the best.
func idleStopping(t *task.Task) string {
	switch es, epochs := t.Job.EarlyStopping, t.Job.Epochs; {
	case es == nil:
	case es.StartFromEpoch >= epochs:
		return fmt.Sprintf("early_stopping has no effect: it ignores the first %d epochs, and the run has %d (lower start_from_epoch)", es.StartFromEpoch, epochs)
	case firstStop(es) >= epochs && !es.RestoreBest:
		return fmt.Sprintf("early_stopping has no effect: it cannot stop before the end of epoch %d, and the run has %d (lower patience, or set restore_best: true)",
			firstStop(es), epochs)
	}
	return ""
}

// idlePlateau finds a reduction of the learning rate that cannot happen before the run ends.
func idlePlateau(t *task.Task) string {
	const (
		idle       = "reduce_on_plateau has no effect: "
		usualDelta = 1e-4 // the default; with a larger min_delta, it sees plateaus that early stopping doesn't
	)
	r, es, s := t.Job.ReduceOnPlateau, t.Job.EarlyStopping, scheduleOf(t)
	switch {
	case r == nil:
	case r.MinLR >= peakOf(s):
		return fmt.Sprintf(idle+"the learning rate is never above min_lr, %g (lower min_lr)", r.MinLR)
	case 1+r.Patience >= t.Job.Epochs:
		return fmt.Sprintf(idle+"it cannot reduce the rate before the end of epoch %d, and the run has %d (lower its patience)", 1+r.Patience, t.Job.Epochs)
	case es != nil && es.Monitor == r.Monitor && r.MinDelta <= max(es.MinDelta, usualDelta) && firstStop(es) <= 1+r.Patience:
		return fmt.Sprintf("reduce_on_plateau waits for %d epochs without improvement, but early_stopping ends the run after %d "+
			"(give reduce_on_plateau the lower patience)", r.Patience, max(1, es.Patience))
	}
	return ""
}

// reversedMode finds a callback whose mode contradicts its metric.
func reversedMode(t *task.Task) string {
	const text = "%s takes a worse %s for an improvement (remove its mode)"
	if es := t.Job.EarlyStopping; es != nil && es.Maximizes() != job.Increases(es.Monitor) {
		return fmt.Sprintf(text, "early_stopping", es.Monitor)
	}
	if r := t.Job.ReduceOnPlateau; r != nil && r.Maximizes() != job.Increases(r.Monitor) {
		return fmt.Sprintf(text, "reduce_on_plateau", r.Monitor)
	}
	return ""
}

// idleMomentum finds a first moment that rounds of local steps replace by their own.
func idleMomentum(t *task.Task) string {
	if s := t.Job.Sync; s == nil || s.LocalSteps == 1 || !optimizerOf(t.Job).sets("beta_1") {
		return ""
	}
	return "beta_1 has no effect with sync.local_steps, whose outer step has its own momentum (remove it)"
}

func usesMuon(t *task.Task) bool {
	_, ok := t.Job.Optimizer.(*optim.WhitenedMuon)
	return ok
}

// idleClipping finds a limit on the norm of a gradient that the optimizer normalizes anyway.
func idleClipping(t *task.Task) string {
	if !usesMuon(t) || t.Job.ClipNorm == 0 {
		return ""
	}
	return "clip_norm has no effect with whitened_muon, which divides each gradient by its norm (remove it)"
}

// idleMuon finds the optimizer for adapters in a model that has none.
func idleMuon(t *task.Task) string {
	if !usesMuon(t) || t.Model.HasAdapters() {
		return ""
	}
	return "whitened_muon is meant for LoRA adapters, but the model has none, so it acts much like adam (use adam)"
}

// idlePrecision finds a model without a product that is large enough for 8 bits. Published models have such products.
func idlePrecision(t *task.Task) string {
	if t.Job.Precision != nn.Int8 || t.Job.Pretrained != nil {
		return ""
	}
	nodes, _ := t.Graph()
	for _, n := range nodes {
		if n.Layer == nil || !slices.Contains([]string{"dense", "projection", "shared"}, n.Layer.Kind()) {
			continue
		}
		width := func(shape []int) int { return dataset.Info{Input: shape[min(1, len(shape)-1):]}.InputLen() } // of a timestep
		if min(width(nodes[n.Inputs[0]].Shape), width(n.Shape)) >= kernel.Int8Block {
			return ""
		}
	}
	return fmt.Sprintf("precision: int8 has no effect: no dense layer or projection has %d inputs and %[1]d outputs (remove it)", kernel.Int8Block)
}

// addedDropout finds dropout on the residual branches of a language model whose architecture has none there.
func addedDropout(t *task.Task) string {
	if p := t.Job.Pretrained; p == nil || p.Dropout == 0 {
		return ""
	}
	origin, err := family.OriginOf(&t.Job.Maths)
	if err != nil {
		return "pretrained.dropout could not be checked: " + err.Error()
	}
	if origin.HasDropout() {
		return ""
	}
	return fmt.Sprintf("pretrained.dropout adds dropout to the residual branches, where the architecture %s has none, which can multiply the "+
		"loss (remove it; PEFT's lora_dropout is lora.dropout)", origin.Type)
}

// idleCheckpoints finds settings of checkpoints that apply to nothing.
func idleCheckpoints(t *task.Task) string {
	switch c := t.Job.Checkpoint; {
	case c.EverySteps == 0 && c.EveryMinutes > 0 && slices.Contains(t.Job.Given(), "checkpoint.every_minutes"):
		return "checkpoint.every_minutes has no effect with every_steps: 0, which writes only the final checkpoint (remove one of them)"
	case c.SharedBase && !slices.ContainsFunc(t.Model.Tensors(), func(x nn.Tensor) bool { return x.Use == nn.Frozen }):
		return "checkpoint.shared_base has no effect: the model has no frozen weights (remove it)"
	}
	return ""
}
