package draft

import (
	"cmp"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
)

// MaxMachines is the largest number of machines of a Request.
const MaxMachines = 1024

const (
	minStepsPerEpoch = 20  // the batch grows only while an epoch keeps this many steps
	minStepsInRounds = 200 // minimum length of a run with local steps

	fewestLocalSteps = 4
	localSteps       = 25  // the most on 1 Gbit/s or more
	slowLocalSteps   = 100 // the most on slower links

	// A layout that changes the job less is preferred unless its forecast is longer by more than this factor.
	closeEnough = 1.1
)

// plan returns the layout of a job for the machines: the first candidate whose forecast is close to the shortest.
func (r Request) plan(j *job.Job, w Work) layout {
	all := r.candidates(j, w)
	if w.FLOPs == 0 { // the data has not been read, so assume that the network is the limit
		return all[len(all)-1]
	}
	seconds := make([]float64, len(all))
	for i, l := range all {
		seconds[i] = newForecast(j, w, l).training()
	}
	enough := closeEnough * slices.Min(seconds)
	return all[slices.IndexFunc(seconds, func(s float64) bool { return s <= enough })]
}

// candidates returns the layouts that give work to as many of the machines as possible. The first changes the job
// least, and the last sends the fewest bytes.
func (r Request) candidates(j *job.Job, w Work) (all []layout) {
	divided, multiplied := r.divideBatch(j, w), r.multiplyBatch(j, w)
	workers := multiplied.workers()
	if workers == 1 { // nothing is exchanged
		return []layout{multiplied}
	}
	if w.Exchanges > 0 && divided.workers() >= workers {
		return []layout{divided, multiplied}
	}
	if w.Exchanges > 0 {
		return []layout{multiplied}
	}
	if divided.workers() >= workers {
		all = append(all, divided)
		if !w.IsTable { // for its short microbatches, the forecast is fitted only to one quantized sum per machine
			all = append(all, divided.synced(1, 0))
		}
	}
	all = append(all, multiplied)
	if multiplied.batch.Global%workers != 0 { // the user's batch size rules out virtual workers, and thus rounds
		return append(all, multiplied.synced(1, 0))
	}
	if j.Lora != nil { // a small gradient can be sent for each microbatch, which suits any number of machines
		all = append(all, multiplied.synced(1, 0))
	} else {
		all = append(all, multiplied.synced(1, workers))
	}
	for steps := fewestLocalSteps; steps <= longestRound(j, w, multiplied); steps++ {
		all = append(all, multiplied.synced(steps, workers))
	}
	return all
}

// largestBatch returns the size to which the global batch may grow.
func (r Request) largestBatch(j *job.Job, w Work) int {
	samples := w.trainingSamples(j)
	switch {
	case r.Settings[BatchSize] != "" && !keepsMicrobatch(j): // otherwise that flag sets the microbatch
		return j.Batch.Global
	case samples == 0:
		return math.MaxInt
	}
	return min(samples, max(j.Batch.Global, samples/max(minStepsPerEpoch, w.FewestSteps)))
}

func keepsMicrobatch(j *job.Job) bool { return recipe.NeedsMicrobatch(recipe.OfLoss(j.Loss)) }

// divideBatch returns the layout that keeps the batch of a job, as far as possible. Adapters lose little speed in
// small microbatches, so each machine gets at least two, and any number of machines gains, whatever their speeds.
func (r Request) divideBatch(j *job.Job, w Work) layout {
	l := layout{machines: r.Machines, link: r.link(), batch: j.Batch}
	if j.Lora != nil && !keepsMicrobatch(j) {
		units := min(2*r.Machines, r.largestBatch(j, w))
		l.batch.Global = max(l.batch.Global, units)
		l.batch.Microbatch = min(l.batch.Microbatch, l.batch.Global/units)
	}
	return l
}

// multiplyBatch returns the layout that keeps the microbatch of a job, as far as possible, and gives each machine the
// same number of microbatches.
func (r Request) multiplyBatch(j *job.Job, w Work) layout {
	largest := r.largestBatch(j, w)
	smallest := 1 // microbatch
	if keepsMicrobatch(j) {
		smallest = j.Batch.Microbatch
	}
	workers := max(1, min(r.Machines, largest/smallest))
	each := (j.Batch.Microbatches() + workers/2) / workers
	each = max(1, min(each, largest/(workers*smallest)))
	micro := max(smallest, min(j.Batch.Microbatch, largest/(workers*each)))
	batch := job.Batch{Global: workers * each * micro, Microbatch: micro}
	if r.Settings[BatchSize] != "" && !keepsMicrobatch(j) {
		batch.Global = j.Batch.Global
		for batch.Global%workers == 0 && batch.Global%(workers*batch.Microbatch) != 0 {
			batch.Microbatch--
		}
	}
	return layout{machines: r.Machines, link: r.link(), batch: batch}
}

// longestRound returns the largest number of local steps for a job in a layout, or 0 if the job cannot have rounds.
func longestRound(j *job.Job, w Work, l layout) int {
	steps := cmp.Or(j.StepsPerEpoch, (w.trainingSamples(j)+l.batch.Global-1)/l.batch.Global)
	epochs := j.Epochs
	if stop := j.EarlyStopping; stop != nil {
		epochs = min(epochs, stop.Patience+1)
	}
	isLong := steps*epochs >= minStepsInRounds && 2*steps >= localSteps
	if !isLong || !allowsRounds(j, w) {
		return 0
	}
	return min(longestRoundOn(l.link), 2*steps)
}

// allowsRounds reports whether the model, the data and the optimizer of a job suit rounds of local steps.
func allowsRounds(j *job.Job, w Work) bool {
	if w.IsTable { // even the shortest rounds end far above one machine's loss (bench/tables/README.md)
		return false
	}
	isAdam := j.Optimizer.Kind() == "adam" || j.Optimizer.Kind() == recipe.AdamW
	return isAdam && j.TrainableFrom == "" && w.RowParams == 0 && !task.JobHasPeriods(&j.Maths)
}

// longestRoundOn returns the largest number of local steps for a link.
func longestRoundOn(link Link) int {
	return min(max(localSteps, int(localSteps*Gigabit/link)), slowLocalSteps)
}

// layOut sets the layout and the learning rate of f for the machines. j is f with the settings.
func (r Request) layOut(f *firstJob, j *job.Job, w Work) {
	l := r.plan(j, w)
	m := f.Plan.Method
	f.Layout = &l
	f.Lowered = l.localSteps > 1 && r.Settings[LearningRate] == "" && cmp.Or(m.RateInRounds, m.Rate) != m.Rate
}
