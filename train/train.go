package train

import (
	"context"
	"log/slog"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// Numerics is the version of the bits that this program computes. Programs with different
// versions do not train together.
const Numerics = step.Numerics

// Task is a job with its model and its data: all that the final model is a function of. It never
// changes. Methods for programs: Evaluate, Predict, LoadModel (weights of a checkpoint), LoadWeights
// (the task that starts from those of a file, which a job with the section weights needs), Scalars
// (names of loss and metrics), StepsPerEpoch, TotalSteps, Memory.
type Task = step.Task

// NewTask builds the model of a job and checks that it fits the data. test may be nil.
func NewTask(j *job.Job, train, test dataset.Dataset) (*Task, error) {
	return step.NewTask(j, train, test)
}

// Fork is NewTask for a run that starts from the weights of a checkpoint of another run, and from
// its optimizer slots if both use the same optimizer. The shapes of the model must be the same.
func Fork(j *job.Job, train, test dataset.Dataset, from *checkpoint.Snapshot) (*Task, error) {
	return step.Fork(j, train, test, from)
}

// OpenData opens the data set of a job, and fetches it if necessary. test is nil if there is none.
func OpenData(ctx context.Context, j *job.Job, env dataset.Env) (train, test dataset.Dataset, err error) {
	return task.OpenData(ctx, j, env)
}

// Fit trains a task in this process alone, without network or files. It computes threads
// microbatches at the same time; 0 is GOMAXPROCS. It calls epoch, if that is not nil, after each
// epoch.
func Fit(ctx context.Context, t *Task, threads int, epoch func(Epoch)) (*Fitted, error) {
	return step.Fit(ctx, t, threads, epoch)
}

// FitStates is Fit for a function that also looks at the parameters and the gradient after each epoch. It returns the same bits.
func FitStates(ctx context.Context, t *Task, threads int, epoch func(EpochState)) (*Fitted, error) {
	return step.FitStates(ctx, t, threads, epoch)
}

// Run trains as one node of a cluster until the run is finished, or until ctx ends: the node then
// completes its step, saves the state and leaves. It returns an error if this node can't continue.
func Run(ctx context.Context, cfg Config) (Result, error) { return agent.Run(ctx, cfg) }

// ServeHealth answers health checks (grpc.health.v1) at an address, host:port, for the node whose Config gets the result. Close
// it after Run.
func ServeHealth(addr string, log *slog.Logger) (*Health, error) { return agent.ServeHealth(addr, log) }

// NewPast returns a Past for the Config of a node.
func NewPast() *Past { return agent.NewPast() }

// MaxTold is about how many bytes a function that is given to Past.Tell returns.
const MaxTold = agent.MaxTold

// NewHealth returns what the node whose Config gets it says about itself, without a server.
func NewHealth() *Health { return agent.NewHealth() }

type (
	// Fitted is the result of Fit. Fields: Params (all weights), History (an Epoch for each), Steps, Model and State
	// (their SHA-256). Its method Snapshot returns what Save of a checkpoint.Store writes, and NewPredictor reads.
	Fitted = step.Fitted
	// Epoch holds what an epoch has measured. Fields: Epoch (from 1), Step, Samples, Train and
	// Validation (loss and metrics, in the order of Task.Scalars), LR (learning rate), Confusion.
	Epoch = report.Epoch
	// EpochState is what Config.Epoch and FitStates show of a run after each epoch. Fields: those of Epoch, and Task. Methods:
	// Tensors (parameters and gradients by layer), Predictor, Last, and Restored (the model that early stopping takes back).
	EpochState = step.EpochState
	// EpochTensor holds some parameters of a layer. Fields: Layer, Name, Shape, Data, Gradient.
	EpochTensor = step.EpochTensor
	// Number is a float64 that may be NaN or infinite in JSON.
	Number = report.Number

	// Config says what a node trains, its addresses and directories, and which nodes it joins.
	Config = agent.Config
	// FromPeers is used instead of Config.Task by a node that gets its data from other nodes.
	FromPeers = agent.FromPeers
	// Health says whether a node is live and ready, to a supervisor such as Kubernetes.
	Health = agent.Health
	// Teller answers other nodes: see Past.Tell.
	Teller = agent.Teller
	// Past is how nodes tell each other what has happened in a run. Methods: Tell and Ask.
	Past = agent.Past
	// Result is the result of Run. Fields: Finished, Reason, Step, History, Checkpoint (its directory) and others.
	Result = agent.Result
)

// Evaluation holds the loss and the metrics of a model on a data set, as Task.Evaluate returns them. Fields: Scalars, in the
// order of Task.Scalars, and Confusion, the confusion matrix if the job has that metric.
type Evaluation = step.Evaluation

// Predictor is a trained model without the data set that it was trained on. Its methods are Predict,
// Choices, Steps for a model with a class for each step, Outputs for one that has several, and Generate
// for one that continues texts.
type Predictor = inference.Predictor

// Sampling says how Predictor.Generate chooses tokens. Fields: Temperature, TopK, TopP, Seed and MaxTokens.
type Sampling = inference.Sampling

// PredictedOutput is an output of a model that has several, as Predictor.Outputs lists them. Fields: Name and Label. Methods: Of,
// Choices and Steps.
type PredictedOutput = inference.PredictedOutput

// Choice is a class and its probability, as Predictor.Choices returns them: fields Class and Probability.
type Choice = inference.Choice

// NewPredictor builds the model of a checkpoint for samples of the given shape.
func NewPredictor(from *checkpoint.Snapshot, input []int) (*Predictor, error) {
	return inference.NewPredictor(from, input)
}

// What a running node reports: Run calls Config.Line with each Line.
type (
	// Line is one report. Exactly one of its fields Ready, Progress, Epoch, Event and Result is set.
	Line = agent.Line
	// Ready reports that a node has started, and its addresses. See [report.Ready].
	Ready = report.Ready
	// Progress holds the current step and epoch, with loss and metrics. See [report.Progress].
	Progress = report.Progress
	// EpochEnd holds the loss and metrics of an epoch that has ended. See [report.EpochEnd].
	EpochEnd = report.EpochEnd
	// Event is something that happened in a run, such as a node failure. See [report.Event] and [report.EventKind].
	Event = report.Event
	// Value is a named loss or metric. See [report.Value].
	Value = report.Value
)

// The status of a node, which Config.Status receives and "dlnode status" prints.
type (
	// Status describes a running node and its view of the cluster. See [report.Status].
	Status = report.Status
	// MemberStatus describes one node of the cluster. See [report.MemberStatus].
	MemberStatus = report.MemberStatus
	// Speedup compares a cluster with its fastest node alone, and names the bottleneck. See [report.Speedup].
	Speedup = report.Speedup
	// PhaseMillis breaks the time of a step down by phase. See [report.PhaseMillis].
	PhaseMillis = report.PhaseMillis
	// PhaseTotals is the total time of all steps in a process, by phase. See [report.PhaseTotals].
	PhaseTotals = report.PhaseTotals
	// Counters holds a node's totals since its process started. See [report.Counters].
	Counters = report.Counters
)

// Errors of Run; Fit returns FatalError too.
type (
	// ConfigError says which field of a Config is wrong.
	ConfigError = agent.ConfigError
	// FatalError ends the run on every node, and would again after a restart.
	FatalError = step.FatalError
	// ExpelledError ends a node that was proved faulty. The others go on.
	ExpelledError = replica.ExpelledError
	// StrangerError says in what another node's job, data or program differs from this one's.
	StrangerError = replica.IncompatibleError
	// NameTakenError says that another node has the name of this one, and lives.
	NameTakenError = agent.NameTakenError
	// OtherTrajectoryError says that a directory has checkpoints of another run.
	OtherTrajectoryError = replica.OtherRunError
)

// JournalName is the name of the journal in a node's directory.
const JournalName = journal.FileName

// What a step record of the journal is about, as Record.Kind says.
const (
	Update   = step.Update   // an optimizer step
	Evaluate = step.Evaluate // loss and metrics of the validation samples
	Restore  = step.Restore  // the best weights are restored
	Finish   = step.Finish   // the end of the run
)

// Reading a node's journal, and checking it by computing the run again.
type (
	// Journal is the content of a journal.
	Journal = journal.File
	// Record is a line of it.
	Record = journal.Record
	// Losses reads the loss of each step from a journal, also during the run. Fields: All, Searched, Changes.
	Losses = journal.Losses
	// Flaw is a line that was changed, removed, inserted or moved.
	Flaw = journal.Flaw
	// Recomputer computes the steps of a run again, one after the other.
	Recomputer = step.Solo
	// Recomputed has the figures of one of them, to compare with the journal.
	Recomputed = step.Recomputed
)

// ReadJournal reads the journal at path.
func ReadJournal(path string) (*Journal, error) { return journal.Read(path) }

// NewLosses returns the losses in the journal at path. Their method Update reads what is new there.
func NewLosses(path string) *Losses { return journal.NewLosses(path) }

// NewRecomputer starts from a checkpoint of the task's run; nil is the starting state. It computes
// on so many threads; 0 is GOMAXPROCS. The caller closes it.
func NewRecomputer(t *Task, from *checkpoint.Snapshot, threads int) (*Recomputer, error) {
	return step.NewRecomputer(t, from, threads)
}
