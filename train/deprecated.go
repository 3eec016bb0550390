package train

import (
	"context"
	"errors"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/fault"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/internal/interop/weights/fit"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Internal names that earlier releases exported. They remain so that programs that use them still compile.

type (
	// Deprecated: Drill is for dlnode's own benchmarks.
	Drill = step.Drill
	// Deprecated: Each is internal to dlnode.
	Each = step.ParallelFor
	// Deprecated: Flip injects a fault, for dlnode's own tests.
	Flip = fault.Flip
	// Deprecated: Identity is internal to dlnode. To compare runs, use [Task.Trajectory].
	Identity = step.Identity
	// Deprecated: Kind is internal to dlnode.
	Kind = step.Kind
	// Deprecated: Memory is internal to dlnode. "dlnode job show --summary" estimates the memory use of a job.
	Memory = step.Memory
	// Deprecated: State is internal to dlnode. Use Result.Snapshot or [Fitted.Snapshot].
	State = step.State

	// Deprecated: Past is internal to the observers of this module. For TensorBoard, use tensorboard.Writer.Attach.
	Past = agent.Past
	// Deprecated: Teller is part of [Past].
	Teller = agent.Teller

	// Deprecated: Journal is internal to dlnode. Read the history of a run with observe.Open.
	Journal = journal.File
	// Deprecated: Record is part of [Journal].
	Record = journal.Record
	// Deprecated: Flaw is part of [Journal].
	Flaw = journal.Flaw
	// Deprecated: Losses is internal to dlnode. Read the history of a run with observe.Open.
	Losses = journal.Losses

	// Deprecated: Recomputer is internal to "dlnode replay" and "dlnode audit".
	Recomputer = step.Solo
	// Deprecated: Recomputed is part of [Recomputer].
	Recomputed = step.Recomputed
)

// Deprecated: These constants are internal to dlnode.
const (
	Update   = step.Update
	Evaluate = step.Evaluate
	Restore  = step.Restore
	Finish   = step.Finish
	Done     = step.Done
	Farewell = step.Farewell

	JournalName    = rundir.JournalName
	MaxJournalLine = journal.MaxLine
	MaxTold        = agent.MaxTold
)

// Deprecated: NewDrill is for dlnode's own benchmarks.
func NewDrill(rank, world, elements, threads int) *Drill {
	return step.NewDrill(rank, world, elements, threads)
}

// Deprecated: ParseFlip is for dlnode's own tests.
func ParseFlip(text string) (*Flip, error) { return fault.ParseFlip(text) }

// Deprecated: [Run] loads the latest checkpoint itself.
func LoadState(t *Task, store *checkpoint.Store, tell func(Event)) (*State, error) {
	s, err := replica.LoadState(t.engine(), store, tell)
	return s, publicError(err)
}

// Deprecated: [Run] restarts an expelled node itself.
func Returns(err error, before int) bool {
	e, ok := errors.AsType[*ExpelledError](err)
	return ok && replica.Returns((*replica.ExpelledError)(e), before)
}

// Deprecated: For TensorBoard, use tensorboard.Writer.Attach.
func NewPast() *Past { return agent.NewPast() }

// Deprecated: Read the history of a run with observe.Open.
func ReadJournal(path string) (*Journal, error) {
	if target, err := files.Resolve(path); err == nil && files.IsLink(path) { // the caller has named the link
		path = target
	}
	return journal.Read(path)
}

// Deprecated: Read the history of a run with observe.Open.
func NewLosses(path string) *Losses { return journal.NewLosses(path) }

// Deprecated: Verify a run with "dlnode replay" or "dlnode audit".
func NewRecomputer(t *Task, from *checkpoint.Snapshot, threads int) (*Recomputer, error) {
	return step.NewRecomputer(t.engine(), from, threads)
}

// Deprecated: Start is internal to dlnode.
func (t *Task) Start() *State { return t.engine().Start() }

// Deprecated: To compare runs, use [Task.Trajectory].
func (t *Task) Identity() Identity { return t.engine().Identity() }

// Deprecated: "dlnode job show --summary" estimates the memory use of a job.
func (t *Task) Memory() Memory { return t.engine().Memory() }

// Deprecated: [Run] extends an earlier run itself.
func (t *Task) Earlier(run [32]byte, canonical []byte) *Task {
	return publicTask(t.engine().Earlier(run, canonical))
}

// Deprecated: [Run] extends an earlier run itself.
func (t *Task) GoOn(earlier *Task, snap *checkpoint.Snapshot) (*State, error) {
	return t.engine().GoOn(earlier.engine(), snap)
}

// Deprecated: Use [Config.Fork], which also resumes a fork.
func (t *Task) ForkStart() *checkpoint.Snapshot { return t.engine().ForkStart().Widened() }

// Deprecated: Use [Fork] or [Config.Fork].
func (t *Task) WithStart(start *checkpoint.Snapshot) (*Task, error) {
	return t.derive(t.engine().WithStart(ownModel(start)))
}

// Deprecated: Use [Config.Job], which adopts the numerics version of a run.
func (t *Task) WithNumerics(version int) (*Task, error) {
	return t.derive(t.engine().WithNumerics(version))
}

// Deprecated: [Task.LoadWeights] loads weights, and [Task.Notes] reports how they were matched.
func (t *Task) PlanWeights(path string) (*weights.File, *fit.Plan, error) {
	return t.engine().PlanWeights(path)
}

// Deprecated: [Run] serves the dataset to other nodes itself.
func (t *Task) Share(ctx context.Context) (*dataset.Share, error) { return t.engine().Share(ctx) }

// Deprecated: The feature cache of a frozen backbone is internal to dlnode.
func (t *Task) SharesFeatures() bool { return t.engine().Backbone != nil }

// Deprecated: The feature cache of a frozen backbone is internal to dlnode.
func (t *Task) LimitFeatures(bytes int64) { t.engine().Backbone.Limit(bytes) }

// Deprecated: The feature cache of a frozen backbone is internal to dlnode.
func (t *Task) FeaturesFrom(n int64, most int) []byte { return t.engine().Backbone.Export(n, most) }

// Deprecated: The feature cache of a frozen backbone is internal to dlnode.
func (t *Task) TakeFeatures(ctx context.Context, b []byte) (n int, err error) {
	return t.engine().Backbone.Import(ctx, b)
}
