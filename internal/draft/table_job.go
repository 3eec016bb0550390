package draft

import (
	"fmt"
	"math"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
)

// This file prints a tablePlan.

// hiddenLayers returns the dense layers.
func (p tablePlan) hiddenLayers() (n network) {
	for range p.layers {
		n.add("dense: {units: %d, activation: relu}", p.units)
		if p.layers > 2 { // the default would let the signal fade
			n.set(len(n)-1, "kernel_initializer", "he_uniform")
		}
		if p.dropout > 0 {
			n.add("dropout: {rate: %s}", decimal(p.dropout))
		}
	}
	return n
}

// besideOtherInputs has the dense layers for a table beside images, or a log beside texts.
var besideOtherInputs = tablePlan{layers: 2, units: 64, dropout: 0.2}

// denseOptimizer writes the optimizer of the dense layers of a table.
func (b *writer) denseOptimizer(f firstJob) {
	p := f.Table
	rate := p.rate
	if f.Earlier != nil {
		rate /= continuedSlowdown
	}
	b.line("optimizer:\n  adamw:")
	if f.hasPeriods() { // any period may be the last, and a rate that falls within each steadies the mean prediction
		b.line("    learning_rate: {schedule: linear, initial: %s} # it starts again in each period", decimal(rate))
	} else {
		b.line("    learning_rate: %s", f.schedule(decimal(twoDigits(rate))))
	}
	b.line("    weight_decay: %s", decimal(p.weightDecay))
	if p.smooths && p.vectorSize > 0 && (f.Earlier == nil || f.Earlier.embedsNumbers()) {
		b.line("    exclude_from_weight_decay: [frequency, phase]")
	}
	if p.smooths {
		b.line("    beta_2: 0.95")
		b.line("    use_ema: true # the model is a moving average of the weights")
	}
}

// continuedSlowdown divides the learning rates of a job that starts from a run. The optimizers start again, so large
// steps would undo what the model has learned.
const continuedSlowdown = 5

// schedule returns the learning rate field for a peak rate.
func (f firstJob) schedule(rate string) string {
	if f.Table == nil || f.Table.isExtensible || f.hasPeriods() {
		return rate
	}
	shape := "linear"
	if f.Table.smooths {
		shape = "cosine"
	}
	return fmt.Sprintf("{schedule: %s, initial: %s, warmup_ratio: 0.02}", shape, rate)
}

// stepsPerEpoch returns the steps in an epoch that is a part of a pass, and otherwise 0.
func (f firstJob) stepsPerEpoch() int {
	if f.Table == nil || f.Table.parts == 1 {
		return 0
	}
	samples := float64(f.Split(validationSplit(f.subject)).Train)
	return int(math.Ceil(samples / float64(f.Table.parts*f.globalBatch())))
}

// tableRun writes the length and the validation of the run on a table.
func (b *writer) tableRun(f firstJob) {
	const leastPatience = 8
	epochs, monitor := f.Table.passes*f.Table.parts, monitorOf(f.subject)
	b.line("# Early stopping ends training when the validation %s stops improving, and restores the best weights.", monitor)
	b.line("epochs: %d", epochs)
	if steps := f.stepsPerEpoch(); steps > 0 {
		b.line("steps_per_epoch: %d # a pass over the data is %d epochs, for frequent validation", steps, f.Table.parts)
	}
	b.validation(f.subject, validationSplit(f.subject))
	b.line("early_stopping: {monitor: val_%s, patience: %d, restore_best: true}", monitor, max(leastPatience, epochs/2))
}

// passesNote says how long the run on a table is, if its epochs don't show that.
func (f firstJob) passesNote() []string {
	if f.stepsPerEpoch() == 0 {
		return nil
	}
	passes := "one pass"
	if f.Table.passes > 1 {
		passes = fmt.Sprintf("up to %d passes", f.Table.passes)
	}
	const text = "The job makes %s over the table, and a pass is %d epochs; --epochs counts passes"
	return []string{fmt.Sprintf(text, passes, f.Table.parts)}
}

// isLarge reports whether the data is a large table.
func isLarge(d subject) bool { return isPlainTable(kindOf(d)) && d.Samples >= largeTable }

// shuffle writes the order of the samples, unless it is the default.
func (b *writer) shuffle(f firstJob) {
	if spec, ok := f.Spec.(*dataset.CSV); isLarge(f.subject) || ok && spec.InPlace {
		b.line("shuffle: %s # a node reads only the shards of its microbatches", job.ShuffleShards)
	}
}
