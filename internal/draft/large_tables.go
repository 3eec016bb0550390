package draft

import (
	"fmt"
	"math"
	"regexp"
	"strconv"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/job"
)

// This file plans the run on a large table: a few passes with a decaying learning rate, each of several epochs.

const (
	maxPasses        = 4
	epochsPerPass    = 8
	enoughToValidate = 50_000 // samples, so that the validations of a pass cost little beside it
	stepsPerRun      = 750    // the batch grows only while the run keeps this many steps
	fewestStepsInRun = 250    // the same for many machines
	maxTableBatch    = 1 << 15
	tableUnits       = 16 // microbatches in a step, which are enough for eight unequal machines
)

// enoughSamples is the length of a run on a large table. Further passes would overfit the rare IDs.
var enoughSamples = map[kind]int{tabular: 8e6, ids: 2e6}

// passesFor returns the number of passes over a large table, or 0 for other data. A table is large if a few passes give
// the model enough samples.
func passesFor(d subject) int {
	if d.hasPeriods() {
		return 1
	}
	enough := enoughSamples[kindOf(d)]
	if enough == 0 || enough > maxPasses*d.Samples {
		return 0
	}
	return (enough + d.Samples - 1) / d.Samples
}

// largeBatch returns the batch for a run of some samples. It is at least the usual one.
func largeBatch(usual, samples int) job.Batch {
	global := usual
	for global < maxTableBatch && samples/(2*global) >= stepsPerRun {
		global *= 2
	}
	return job.Batch{Global: global, Microbatch: global / tableUnits}
}

// schedule returns the learning rate field for a peak rate.
func (f firstJob) schedule(rate string) string {
	if f.Passes == 0 || f.hasPeriods() {
		return rate
	}
	return fmt.Sprintf("{schedule: linear, initial: %s, warmup_ratio: 0.02}", rate)
}

// optimizer returns the optimizer of the dense layers. The large batch and the decay allow a large table a high rate.
func (f firstJob) optimizer(k kind) string {
	if f.Passes == 0 {
		return usual[k].optimizer
	}
	if f.hasPeriods() {
		return periodsOptimizer
	}
	return fmt.Sprintf("{adamw: {learning_rate: %s, weight_decay: 0.1}}", f.schedule("0.01"))
}

// partOfPass ends the line that divides the passes into epochs.
const partOfPass = " # an epoch is an eighth of a pass over the data, so that validation is frequent"

var partOfPassLine = regexp.MustCompile(`(?m)^steps_per_epoch: (\d+)` + regexp.QuoteMeta(partOfPass) + `\r?\n`)

// passes writes the length and the validation of the run on a large table.
func (b *writer) passes(f firstJob) {
	split := guess.HeldOut(usualSplit, enoughToValidate, f.Samples)
	samples := float64(f.Split(split).Train)
	b.line("epochs: %d", f.Passes*epochsPerPass)
	b.line("steps_per_epoch: %.0f%s", math.Ceil(samples/float64(epochsPerPass*f.globalBatch())), partOfPass)
	b.validation(f.subject, split)
	b.line("early_stopping: {monitor: val_loss, patience: %d, restore_best: true}", epochsPerPass)
}

// passesNote says how long the run on a large table is, which its epochs don't show.
func (f firstJob) passesNote() []string {
	if f.Passes == 0 || f.Settings[Epochs] != "" || f.hasPeriods() {
		return nil
	}
	passes := "one pass"
	if f.Passes > 1 {
		passes = fmt.Sprintf("up to %d passes", f.Passes)
	}
	const text = "The table is large, so the job makes %s over it, and a pass is %d epochs; --epochs counts passes"
	return []string{fmt.Sprintf(text, passes, epochsPerPass)}
}

// wholePasses makes each epoch of a job for a large table a whole pass, which is what a user means by --epochs.
func wholePasses(text string) string { return partOfPassLine.ReplaceAllString(text, "") }

// keepPasses adapts the steps of an epoch to a new batch size. The job must have a partOfPassLine.
func keepPasses(text string, before, after int) string {
	found := partOfPassLine.FindStringSubmatchIndex(text)
	steps, err := strconv.Atoi(text[found[2]:found[3]])
	if err != nil {
		return text // parsing the job reports the number
	}
	return text[:found[2]] + strconv.Itoa((steps*before+after-1)/after) + text[found[3]:]
}

// shuffle writes the order of the samples, unless it is the default.
func (b *writer) shuffle(f firstJob) {
	if table, ok := f.Spec.(*dataset.CSV); f.Passes > 0 || ok && table.InPlace {
		b.line("shuffle: %s # a node reads only the shards of its microbatches", job.ShuffleShards)
	}
}
