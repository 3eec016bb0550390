// Package draft writes starter job files for dlnode init, with comments on what to change. It reads the data, asks package recipe for the
// task with its loss and its fine-tuning method, and adds what does not depend on the task: the data section, a standard network for the
// inputs, an estimate of the time, and the batch for several machines.
package draft

import (
	"fmt"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/escape"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/job"
)

// subject describes the dataset that a job is written for.
type subject struct {
	recipe.Data
	Name    string   // of the run
	File    string   // of the job
	Notes   []string // for the user to check
	Columns []string // of a table
	Takes   string   // upper estimate of the training time, such as "3 minutes"; "" if unknown

	Earlier *earlierJob // whose model is trained further; nil for a new model

	Settings Settings
}

// A firstJob is a job as values. The later decisions change these values, and the text is printed from the result.
type firstJob struct {
	subject
	From string      // the name or directory of a published model; "" trains from scratch
	Plan recipe.Plan // for that model

	Table   *tablePlan // nil unless the network is for a table with numbers, categories or IDs, and no images
	Batch   job.Batch
	Shared  bool    // the microbatch is enlarged, since its samples share a prefix
	Layout  *layout // for several machines; it replaces Batch
	Lowered bool    // the learning rate is Method.RateInRounds

	HasLabels bool // the answers of the chats repeat
}

// fromScratch returns the job that trains a randomly initialized network.
func fromScratch(d subject) firstJob {
	if d.isCorpus() {
		return firstJob{subject: d, Batch: job.Batch{Global: 16, Microbatch: 4}}
	}
	if k := kindOf(d); isPlainTable(k) || k == texts && hasTable(d, k) && !d.hasPeriods() {
		p := planTable(d)
		return firstJob{subject: d, Table: &p, Batch: p.batch}
	}
	batch := batchFor(d.Samples)
	return firstJob{subject: d, Batch: job.Batch{Global: batch, Microbatch: batch / 4}}
}

// globalBatch returns the number of samples in a step.
func (f firstJob) globalBatch() int {
	if f.Layout != nil {
		return f.Layout.batch.Global
	}
	return f.Batch.Global
}

func (d subject) isCorpus() bool { return trait.Of(d.Spec).Samples == trait.Corpus }

// String returns the text of the job, without the settings.
func (f firstJob) String() string {
	b := &writer{published: f.From != ""}
	switch {
	case b.published:
		b.tuningJob(f)
	case f.isCorpus():
		b.languageJob(f)
	default:
		b.networkJob(f)
	}
	return b.String()
}

// batch writes the batch and sync sections.
func (b *writer) batch(f firstJob) {
	if f.Lowered {
		b.line("# The learning rate was lowered for rounds of local steps. Without them, use %s.", f.Plan.Method.Rate)
	}
	if f.Layout != nil {
		b.layout(*f.Layout)
		return
	}
	remark := fmt.Sprintf("enough microbatches for %d nodes", f.Batch.Microbatches())
	if f.Shared {
		remark = "a microbatch computes the shared prefix of its samples once; each node needs a microbatch"
	} else if recipe.NeedsMicrobatch(f.Plan.Kind) {
		remark = "the negatives of a query are the other documents of its microbatch"
	}
	b.line("batch: {global: %d, microbatch: %d} # %s", f.Batch.Global, f.Batch.Microbatch, remark)
	// If a shared prefix leaves work for only a few machines, their exchange is short beside their large microbatches.
	if f.Plan.Method.Quantized && f.Batch.Microbatches() >= recipe.DealtUnits/2 {
		b.line("%s", quantizedSync)
	}
}

// networkJob writes the job for a standard network.
func (b *writer) networkJob(f firstJob) {
	d := f.subject
	b.header(f, summary(d), "To test:     "+advice.Dlnode("eval", d.runDir()).String())
	kind := kindOf(d)
	isSparse := hasIDs(d) || f.hasSparseWords()
	if d.Earlier != nil {
		b.WriteString(d.Earlier.text)
		isSparse = d.Earlier.isSparse()
	} else {
		b.newModel(f, kind)
	}
	b.line("")
	if f.Table != nil {
		b.denseOptimizer(f)
	} else {
		b.line("optimizer: %s", usual[kind].optimizer)
	}
	if isSparse {
		b.tableOptimizer(f)
	}
	b.batch(f)
	b.shuffle(f)
	b.line("")
	if d.hasPeriods() {
		b.line("# There are no epochs and no validation split: each period is scored, and then learned once.")
		return
	}
	if f.Table != nil {
		b.tableRun(f)
		return
	}
	monitor := monitorOf(d)
	b.line("# Early stopping ends training when the validation %s stops improving, and restores the best weights.", monitor)
	epochs, patience := lengthFor(d.Split(validationFor(d.Samples)).Train, f.Batch.Global, kind)
	b.line("epochs: %d", epochs)
	b.validation(d, validationFor(d.Samples))
	b.line("early_stopping: {monitor: val_%s, patience: %d, restore_best: true}", monitor, patience)
}

// monitorOf returns the validation score that early stopping follows.
func monitorOf(d subject) string {
	if kindOf(d) == texts && d.Info.Classes > 2 {
		return "accuracy" // the loss of an overconfident model rises while its accuracy still improves
	}
	return "loss"
}

// newModel writes the data section, the augmentation and the model.
func (b *writer) newModel(f firstJob, k kind) {
	b.data(f.subject)
	b.line("")
	if k == photos && f.Samples < fewImages {
		b.line("# Data augmentation, because the dataset is small. Remove transforms that can change the class, such as flips of digits.")
		b.line("augment: {horizontal_flip: true, rotation_range: 15, zoom_range: 0.1, width_shift_range: 0.1, height_shift_range: 0.1}")
		b.line("")
	}
	b.model(f, k)
}

// validation writes the validation section, with a split unless the dataset has its own validation set.
func (b *writer) validation(d subject, split float64) {
	if d.Held > 0 {
		b.line("validation: {split: 0.2} # the dataset has its own validation set, which is used instead")
	} else {
		b.line("validation: {split: %v}", split)
	}
}

// kind is the modality of the samples.
type kind int

const (
	tabular kind = iota
	ids          // a table with ID columns
	texts        // possibly beside other columns
	digits       // small images
	photos
)

// usual holds the training settings for texts and images. bench/firstjobs compares those for texts with scikit-learn.
var usual = map[kind]struct {
	optimizer        string
	epochs, patience int // in epochs
	patienceSteps    int // minimum patience, for small datasets whose epochs have few steps
}{
	texts:  {"{adam: {learning_rate: 0.01}} # high, because the vector of a word is updated only by the texts that contain it", 30, 3, 300},
	digits: {"{adam: {learning_rate: 0.001}} # try 0.003 and 0.0003", 30, 4, 0},
	photos: {"{adam: {learning_rate: 0.001}} # try 0.003 and 0.0003", 40, 10, 400},
}

// lengthFor returns the number of epochs and the early stopping patience for a number of training samples.
func lengthFor(samples, batch int, k kind) (epochs, patience int) {
	u := usual[k]
	steps := math.Ceil(float64(samples) / float64(batch))
	patience = min(max(u.patience, int(math.Ceil(float64(u.patienceSteps)/steps))), maxPatience)
	return u.epochs * patience / u.patience, patience
}

// validationFor returns the validation split.
func validationFor(samples int) float64 {
	if samples < fewSamples {
		return 0.2
	}
	return 0.1
}

const (
	smallSide    = 63   // pixels; grayscale images up to this size are treated like digits, and get two convolutions
	smallestSide = 4    // pixels; smaller inputs get no convolutions
	colourSide   = 32   // like smallSide, for colour images
	fewImages    = 5000 // with fewer images, a network overfits without augmentation
	maxPatience  = 100  // epochs
	fewSamples   = 2000 // with fewer samples, a tenth of them gives too noisy a validation loss
)

func kindOf(d subject) kind {
	input := inputs(d)[0].Shape // images come first
	inColor := len(input) == 3 && input[2] == 3
	switch {
	case trait.Of(d.Spec).Text != nil && len(input) == 1:
		return texts
	case hasIDs(d) && len(input) == 1:
		return ids
	case len(input) < 2, len(input) > 3, slices.Min(input[:2]) < smallestSide:
		return tabular
	case input[0] > smallSide || input[0] > colourSide && inColor:
		return photos
	}
	return digits
}

// planOf returns the plan for training from scratch.
func planOf(d recipe.Data) recipe.Plan {
	p, err := recipe.PlanFor(d, nil)
	if err != nil {
		panic("draft: " + err.Error()) // there are no weights to read
	}
	return p
}

func summary(d subject) string {
	if len(d.Info.Labels) > 0 {
		return fmt.Sprintf("a model with %d outputs and %d samples for training and validation.", len(d.Info.Labels), d.Total())
	}
	return planOf(d.Data).Summary
}

// batchFor returns a batch size that gives a few dozen steps per epoch, if there are enough samples.
func batchFor(samples int) int {
	batch := 16
	for batch < 128 && samples/(2*batch) >= 40 {
		batch *= 2
	}
	return batch
}

// writer writes the lines of a job.
type writer struct {
	strings.Builder
	published bool // a published model provides the preprocessing
}

// line writes a line. No name among the arguments can end it: see [escape.Sprintf].
func (b *writer) line(format string, args ...any) {
	b.WriteString(escape.Sprintf(format+"\n", args...))
}

// header writes the opening comments and the name. uses are the commands that use the trained model.
func (b *writer) header(f firstJob, summary string, uses ...string) {
	d := f.subject
	b.line("# %s: %s\n# To train:    %s", d.Name, summary, advice.Dlnode("train", d.File))
	if d.Takes != "" {
		b.line("#              takes up to %s on the machine where dlnode init ran, if it is otherwise idle", d.Takes)
	}
	for _, use := range uses {
		b.line("# %s", use)
	}
	b.line("#              after training with --dir, name that directory instead of runs/%s", d.Name)
	b.line("# All fields:  %s", advice.Dlnode("job show", d.File))
	b.line("%s\nname: %s\n", f.record(), d.Name)
}

// runDir returns the default run directory of the job, with slashes on every system.
func (d subject) runDir() string { return path.Join(rundir.Parent, d.Name) }
