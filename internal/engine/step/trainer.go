package step

import (
	"context"
	"math"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/train/report"
)

// A trainer is what trains: a model of layers with its optimizer (layerTrainer), or a tensor program (programTrainer).
// It computes the pass of a microbatch, and turns the sum of all units of work into the next state.
//
// The rest of the engine decides who computes what, and sums, judges, stores and transfers the results. It never asks
// which trainer a task has. How passes form units of work is a separate choice: see scheme.
//
// A trainer is immutable. Its methods take the task as an argument because copies of a task share the trainer.
type trainer interface {
	computer
	messenger
	committer
	stateKeeper
	memoryUser
	describer
}

// setTrainer sets the trainer, with its scheme, its windows and the limits of its messages.
func (t *Task) setTrainer() error {
	if t.Program != nil {
		t.useProgram(t.Program)
		return nil
	}
	return t.useLayers()
}

// A computer prepares attempts and their passes.
type computer interface {
	// prepare is [PrepareBatch].
	prepare(b *batches.Batch)
	// bind does the trainer's part of [Bind].
	bind(t *Task, s *State, a *Attempt) error
	// validationBatchSize returns how many stored validation samples one attempt evaluates, which is at least 1.
	validationBatchSize(t *Task) int
	// fedMicrobatch returns the size of the microbatches into which a batch of the feed is divided.
	fedMicrobatch(t *Task) int
	// newPasses returns the passes of an engine with some workers.
	newPasses(workers int) passes
}

// passes computes the microbatches of one engine. Its workers may call the methods for a worker concurrently.
type passes interface {
	// begin is called before the first pass of an attempt.
	begin(a *Attempt)
	// compute computes a share and its spot checks, from where it has paused. It returns Contribution.Exchange.
	compute(e *Engine, c *computation, t threads) (exchange []byte, err error)
	// run computes the microbatch that a worker has loaded. The arguments are those of worker.pass.
	run(w *worker, params []float32, bands bool, ready func(lo int, g []float32)) error
	// addResults adds the losses and metrics of a worker's last pass to those of the attempt.
	addResults(w *worker)
	// hashResults adds them to a checksum.
	hashResults(w *worker, h *sampleHash)
	// collect completes the Contribution of a rank, which may have had no work. It may compute on the worker.
	collect(ctx context.Context, w *worker, a *Attempt, c Contribution) (Contribution, error)
	// release drops the memory beyond the workers' own, and returns its bytes. No pass follows.
	release() int
}

// threads are those of a Pool, or only the caller's.
type threads interface {
	// runWorkers is passes.compute by the workers, each of which runs its own passes.
	runWorkers(c *computation) (exchange []byte, err error)
	ParallelFor(n int, do func(i int))
}

// onThreads provides the method of the passes that run one at a time on each thread.
type onThreads struct{}

func (onThreads) compute(_ *Engine, c *computation, t threads) ([]byte, error) {
	return t.runWorkers(c)
}

// A messenger defines what ranks send in an attempt, besides the sum of its units.
type messenger interface {
	// exchangesOf returns the exchanges within each pass of an attempt.
	exchangesOf(a *Attempt) []exchangeSize
	// mostMicrobatches returns the most microbatches of any attempt with exchanges.
	mostMicrobatches(t *Task) int
	// appendResults appends to a header those results of a rank's passes that are not in Contribution.Scalars.
	appendResults(header []byte, a *Attempt, c *Contribution) []byte
	// cutResults moves these from the end of a header to the verdict, and returns the rest.
	cutResults(header []byte, a *Attempt, vd *Verdict) (rest []byte, err error)
	// checkResults returns the error that ends the run if the verdict has all headers, but cannot be committed.
	checkResults(a *Attempt, vd *Verdict) error
	// carriedLen is [CarriedLen].
	carriedLen(a *Attempt) int
}

// messageLimits bounds what a messenger sends in any attempt of a task.
type messageLimits struct {
	exchanges        []exchangeSize // each exchange fits into the message and the vector of one of these
	usualExchanges   int            // in an update with a full batch
	exchangesInTests bool           // evaluations may have exchanges too
	exchangedBytes   int64          // of the results of all exchanges of an attempt
	resultBytes      int            // that appendResults adds
	carriedLen       int

	// hasFurtherSteps says that these are only the expected sizes: see traced.Needs.HasFurtherSteps.
	hasFurtherSteps bool
}

// CarriedLen returns the length that Gradient.Carried has in a successful attempt.
func CarriedLen(t *Task, a *Attempt) int { return t.trainer.carriedLen(a) }

// MaxCarriedLen returns an upper bound of [CarriedLen].
func MaxCarriedLen(t *Task) int {
	// traced.MaxMessageBytes does not bound it: a step may carry the results of many exchanges, and values that each
	// node computes from them.
	if t.messages.hasFurtherSteps {
		return math.MaxInt32
	}
	return t.messages.carriedLen
}

// A committer does the trainer's part of [Commit], so it cannot fail.
type committer interface {
	// update applies the mean of an update that is not skipped, and sets vd.Metrics. It overwrites mean.
	update(t *Task, s *State, a *Attempt, vd *Verdict, mean Gradient, parallel ParallelFor)
	// test applies a batch that the running validation has just counted, and returns the results so far.
	test(t *Task, s *State, a *Attempt, vd *Verdict, mean Gradient, parallel ParallelFor) *Evaluation
	// epochMeans is [EpochMeans].
	epochMeans(t *Task, s *State) []report.Number
}

// A stateKeeper defines the part of a state beside the parameters, and where a run gets it from.
type stateKeeper interface {
	// slotShape returns the number and the length of the vectors of the optimizer state, without the sparse tables.
	slotShape(t *Task) (vectors, length int)
	// slotTensors lists the tensors in these vectors under their names in a checkpoint.
	slotTensors(t *Task, s *State) []checkpoint.Tensor
	// initState sets Running and watchedSlots of a new state.
	initState(t *Task, s *State)
	// checkMeta returns an error if the metadata of a checkpoint do not suit the trainer.
	checkMeta(t *Task, m *Meta) error
	// readStart returns the initial state in a weights file, and what was loaded.
	readStart(t *Task, path string) (*checkpoint.Snapshot, []dataset.Note, error)
	// inheritSlots gives a new state the optimizer state of the checkpoint that a run starts from, and reports whether
	// that suits it. It fails if the run cannot start from the checkpoint.
	inheritSlots(t *Task, s *State, from *checkpoint.Snapshot) (inherits bool, err error)
}

// A memoryUser states and divides the memory of a trainer. Sizes are in bytes.
type memoryUser interface {
	// gradientLen is [Task.GradientLen].
	gradientLen(t *Task) int
	// nodeBytes returns the trainer's part of Memory.Start.
	nodeBytes(t *Task) int64
	// workspaceBytes is Task.workspaceBytes.
	workspaceBytes(t *Task, f fusion) (least, most int64)
	// lockstepWorkers returns Memory.Lockstep.
	lockstepWorkers(t *Task) int
	// heldUnits is [Task.HeldUnits].
	heldUnits(t *Task) int
	// pausedBytes returns Memory.Paused.
	pausedBytes() int64
	// shareBytes returns the memory of the workers that hold some of the heldUnits, with their paused passes. least
	// and most are as in workspaceBytes.
	shareBytes(t *Task, units, threads int) (least, most int64)
	// allot divides the memory that spare returns: what the process may allocate beyond its data and its state.
	allot(t *Task, threads, nodes int, spare func() int64) allotment
}

// GradientLen returns the number of elements in the gradient of a microbatch, without the sparse tables.
func (t *Task) GradientLen() int { return t.trainer.gradientLen(t) }

// A describer tells users and observers about the model. Nothing that it returns changes a state.
type describer interface {
	// summary is [Task.Summary].
	summary(t *Task) string
	// notes is [Task.NotesWithin] for stored training samples.
	notes(ctx context.Context, t *Task, limit int64) ([]dataset.Note, error)
	// describeWindow names the content of a window of the sum, for error messages.
	describeWindow(t *Task, window int) string
	// nonfiniteRemedy says what to do about a result that is not finite.
	nonfiniteRemedy() string
	// startsTrained is [Task.StartsTrained].
	startsTrained(t *Task) bool
	// scoredSplit is [Task.ScoredSplit].
	scoredSplit(t *Task) string
	// subject is [Task.Subject].
	subject(t *Task, s *State) *diagnose.Subject
	// predictor returns the model with some parameters of the trained part, or nil if it cannot predict.
	predictor(t *Task, params []float32) *inference.Predictor
}

// Summary describes the model in whole lines.
func (t *Task) Summary() string { return t.trainer.summary(t) }

// ScoredSplit returns the split on which the final model is scored, or "" if there is none.
func (t *Task) ScoredSplit() string { return t.trainer.scoredSplit(t) }

// Subject returns the model of a final state with its validation set and metrics, or else with the training set. It
// returns nil if the model cannot be assessed.
func (t *Task) Subject(s *State) *diagnose.Subject { return t.trainer.subject(t, s) }
