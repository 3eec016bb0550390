package draft

import (
	"cmp"
	"math"
	"math/bits"

	"github.com/dlnode/dlnode/internal/data/guess"
	"github.com/dlnode/dlnode/job"
)

// This file derives the network and the run for a table from its size. One rule holds from a hundred rows to a billion:
// the length of the run grows with the square root of the rows, and the batch grows with that length. Many passes can
// overfit, so the regularization grows with their number. bench/tables compares the scores with those of other models.

// A tablePlan holds the decisions for a table of numeric, categorical and ID columns.
type tablePlan struct {
	passes int // over the training samples
	parts  int // the number of epochs in a pass; each ends with a validation
	batch  job.Batch

	layers, units int
	dropout       float64

	vectorSize   int // of the embedding of a numeric feature; 0 for none
	maxFrequency float64

	rate, weightDecay float64

	// smooths selects what helps a run that can overfit: a cosine schedule, a short memory of Adam's variances, and a
	// moving average of the weights.
	smooths bool
	// isExtensible keeps the learning rates constant, so that a later command with more epochs can extend the run.
	isExtensible bool
}

// A pace describes the run on one kind of table.
type pace struct {
	samplesPerRoot float64 // the samples of a run, divided by the square root of those in the table
	steps          int     // the batch grows only while the run keeps this many steps
}

var (
	usualPace = pace{7000, 1400}
	idPace    = pace{1400, 750} // further passes would overfit the rare IDs
)

const (
	largeTable       = 500_000 // samples, from which each node reads only its shards
	enoughToValidate = 50_000  // samples, so that the validations cost little beside the training
	fewestStepsInRun = 250     // to which a batch for many machines may shorten a run
)

// isPlainTable reports whether the samples have neither texts nor images.
func isPlainTable(k kind) bool { return k == tabular || k == ids }

// planTable returns the plan for a table. It keeps the epochs and the batch size that the user has set.
func planTable(d subject) tablePlan {
	rows, speed := max(1, d.Samples), usualPace
	if hasManyIDs(d) || d.hasPeriods() {
		speed = idPace
	}
	wanted := cmp.Or(d.Settings.count(Epochs), max(1, int(math.Round(speed.samplesPerRoot/math.Sqrt(float64(rows))))))
	p := tablePlan{passes: min(wanted, mostPasses), parts: 1}
	switch given := d.Settings.count(Epochs); {
	case d.hasPeriods():
		p.passes = 1
	case given > 0:
		p.passes = given
	default:
		p.parts = partsOfPass(p.passes)
	}
	p.batch = batchOfRun(float64(p.passes)*float64(rows), rows, speed.steps)
	if given := d.Settings.count(BatchSize); given > 0 {
		p.batch = withMicrobatch(given)
	}

	// More rows can support narrower waves.
	const rootPerFrequency, highestFrequency = 96, 2
	p.vectorSize = vectorSize(len(d.Info.ContinuousFeatures()))
	p.maxFrequency = twoDigits(min(math.Sqrt(float64(rows))/rootPerFrequency, highestFrequency))

	if d.hasPeriods() || p.passes == 1 && hasManyIDs(d) {
		p.sizeForLog(d)
	} else {
		p.sizeForTable(rows, wanted)
	}
	p.isExtensible = d.Settings[Epochs] != "" && !isLarge(d)
	if p.isExtensible {
		p.rate /= 2 // the mean of a decaying rate
	}
	return p
}

// mostPasses bounds the run on a tiny table.
const mostPasses = 100

// partsOfPass returns into how many epochs a pass is divided, so that a run of few passes is validated often enough.
func partsOfPass(passes int) int {
	const validations, most = 24, 8
	return min(most, (validations+passes-1)/passes)
}

// batchOfRun returns the largest batch, a power of two, that leaves a run of some samples enough steps.
func batchOfRun(samples float64, rows, steps int) job.Batch {
	const smallest, largest, fewestInPass = 16, 1 << 15, 16
	global := smallest
	for global < largest && samples >= float64(2*global*steps) && rows >= 2*global*fewestInPass {
		global *= 2
	}
	return withMicrobatch(global)
}

// withMicrobatch divides a batch into microbatches. From 128 samples on, a microbatch is efficient, and a larger batch
// gets more of them. Sixteen are enough for eight unequal machines.
func withMicrobatch(global int) job.Batch {
	const efficient, fewest, most = 128, 4, 16
	return job.Batch{Global: global, Microbatch: max(1, global/min(max(fewest, global/efficient), most))}
}

// sizeForTable sets the network and its optimizer. wanted is the number of passes before their limit, so that the
// dropout still grows as a tiny table shrinks.
func (p *tablePlan) sizeForTable(rows, wanted int) {
	const baseRows, fewestUnits, mostUnits, moreUnits = 250, 64, 256, 32
	quadruplings := (bits.Len(uint(rows/baseRows)) - 1) / 2
	p.layers, p.units = 3, min(fewestUnits+moreUnits*quadruplings, mostUnits)
	if rows < 2*baseRows {
		p.layers--
	}

	const highestRate, fullBatch = 0.012, 256
	p.rate = highestRate * math.Sqrt(min(1, float64(p.batch.Global)/fullBatch))
	p.smooths = true

	const rootPerDropout, mostDropout, dropoutStep = 64, 0.25, 0.05 // a search has the same step
	dropout := min(math.Sqrt(float64(wanted))/rootPerDropout, mostDropout)
	p.dropout = twoDigits(dropoutStep * math.Round(dropout/dropoutStep))

	const passesPerDecay = 400
	p.weightDecay = twoDigits(float64(min(p.passes, mostPasses)) / passesPerDecay)
}

// vectorSize returns the size of the embedding of each numeric feature. A wide table gets a smaller one or none, since
// the first layer would grow several times.
func vectorSize(features int) int {
	const usual, mostValues = 4, 512
	if features == 0 {
		return 0
	}
	return min(usual, mostValues/features)
}

// sizeForLog sets the network for a single pass over IDs. It cannot overfit, so it needs no dropout. The embedding of
// the IDs does most of the work, and one layer that grows with the data is as good as two.
func (p *tablePlan) sizeForLog(d subject) {
	const fewestUnits, samplesPerUnit = 32, 128 // of a batch
	p.layers, p.units = 1, max(fewestUnits, p.batch.Global/samplesPerUnit)
	if !hasIDs(d) || hasOnlyCategories(d) {
		p.layers, p.units = 2, 64
	}
	p.rate, p.weightDecay = 0.01, 0.1
	if d.hasPeriods() {
		p.rate = 0.005
	}
}

// validationSplit returns the share of a table's samples that are held out for validation.
func validationSplit(d subject) float64 {
	return guess.HeldOut(validationFor(d.Samples), enoughToValidate, cmp.Or(d.Samples, 1))
}
