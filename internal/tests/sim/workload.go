package sim

import (
	"context"
	"fmt"
	"math"
	"math/bits"
	"sync"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
	"github.com/dlnode/dlnode/shard"
)

// Workload is a small training job that runs in milliseconds. It is immutable, so schedules can share it.
type Workload struct {
	Name string
	Task *step.Task
	Want [32]byte // SHA-256 of the final state; zero if not known

	train, validation []uint64 // ids of all samples

	feed          *batches.Block // all its batches; nil without a feed
	firstOfChange []uint64       // for each batch, the first one of the state change that consumes it

	relatives   []*Workload // see adoption.go
	interrupted [][32]byte  // as in adoption.Meeting

	once      sync.Once
	byVersion map[uint64]uint64 // see digests

	fullDigests sync.Map // SHA-256 of states by their quick digests: see checks.fullDigest
}

// digests returns, by version, the quick digests of the states of a single node without faults.
func (w *Workload) digests() map[uint64]uint64 {
	w.once.Do(func() {
		w.byVersion = map[uint64]uint64{0: w.quickDigest(w.Task.Start())}
		c := newCluster(Options{Workload: w, Nodes: 1, Compute: 2 * time.Millisecond, Faults: LatencyOnly()})
		c.hook = func(alone *process, e any) {
			if _, is := e.(replica.Committed); is {
				s := alone.state()
				w.byVersion[s.Transition] = w.quickDigest(s)
			}
		}
		c.startNodes()
		c.until(10*time.Minute, func() bool { return len(c.running()) == 0 })
	})
	return w.byVersion
}

// NewWorkloads returns the workloads of the random schedules:
//
//	stops    Adam, dropout, validation, early stopping, best weights restored
//	plain    Adam with gradient clipping, a partial last batch, no validation
//	steep    a high learning rate: gradients change by orders of magnitude, and exponents overflow
//	quantized  plain with three virtual workers, of which one has no samples in the last step of an epoch
//	rounds   stops with five virtual workers and local steps: rounds are parts of an epoch at first, then span several
func NewWorkloads() ([]*Workload, error) {
	var loads []*Workload
	for _, make := range []func(*job.Job){stops, plain, steep, quantized, rounds} {
		w, err := newWorkload(make)
		if err != nil {
			return nil, err
		}
		loads = append(loads, w)
	}
	return loads, nil
}

func newWorkload(describe ...func(*job.Job)) (*Workload, error) {
	j := job.Default()
	j.Numerics = numerics.V2 // that of the recorded final states
	for _, d := range describe {
		d(j)
	}
	return NewWorkload(j)
}

// NewWorkload returns the workload of a job, whose dataset must be synthetic. Want is left zero.
func NewWorkload(j *job.Job) (*Workload, error) {
	if _, ok := j.Data.(*dataset.Synthetic); !ok {
		return nil, fmt.Errorf("workload %s: the dataset must be synthetic", j.Name)
	}
	data, test, err := task.OpenData(context.Background(), j, dataset.Env{})
	if err != nil {
		return nil, err
	}
	return workloadOn(j, data, test)
}

// workloadOn is NewWorkload for data in memory.
func workloadOn(j *job.Job, data, test dataset.Dataset) (*Workload, error) {
	task, err := step.NewTask(j, data, test)
	if err != nil {
		return nil, fmt.Errorf("workload %s: %w", j.Name, err)
	}
	task.Backbone.Limit(0) // no feature cache: the checks count the samples that each step reads
	w := &Workload{Name: j.Name, Task: task, train: idsOf(task.Train)}
	if task.Validation != nil {
		w.validation = idsOf(task.Validation)
	}
	return w, nil
}

func idsOf(d dataset.Dataset) (ids []uint64) {
	for i := range d.Len() {
		ids = append(ids, d.ID(i))
	}
	return ids
}

func adam(rate float64) job.Section {
	return &optim.Adam{LearningRate: optim.Constant(rate), Beta1: 0.9, Beta2: 0.999, Epsilon: 1e-7}
}

func stops(j *job.Job) {
	j.Name, j.Seed = "stops", 7
	j.Loss, j.Metrics = "sparse_categorical_crossentropy", []string{"accuracy"}
	j.Data = &dataset.Synthetic{Samples: 200, TestSamples: 20, Features: 6, Classes: 3, Seed: 5}
	j.Model = []job.Section{nn.NewDense(16, "relu"), nn.NewDropout(0.2), nn.NewDense(3, "softmax")}
	j.Optimizer = adam(0.02)
	j.Batch, j.Epochs = job.Batch{Global: 40, Microbatch: 8}, 30
	j.Validation = &job.Validation{Split: 0.2}
	j.EarlyStopping = &job.EarlyStopping{Monitor: "val_accuracy", Patience: 5, Mode: "auto", RestoreBest: true}
	j.Checkpoint.EverySteps, j.Checkpoint.Keep, j.Checkpoint.Replicas = 5, 3, 2
}

func plain(j *job.Job) {
	j.Name, j.Seed = "plain", 11
	j.Loss, j.Metrics = "sparse_categorical_crossentropy", []string{"accuracy"}
	j.Data = &dataset.Synthetic{Samples: 110, TestSamples: 20, Features: 5, Classes: 4, Seed: 6}
	j.Model = []job.Section{nn.NewDense(13, "relu"), nn.NewDense(4, "softmax")}
	j.Optimizer = adam(0.05)
	j.ClipNorm = 0.5
	j.Batch, j.Epochs = job.Batch{Global: 24, Microbatch: 4}, 14
	j.Validation = nil
	j.EarlyStopping = nil
	j.Checkpoint.EverySteps, j.Checkpoint.Keep, j.Checkpoint.Replicas = 4, 2, 1
}

func steep(j *job.Job) {
	j.Name, j.Seed = "steep", 13
	j.Loss, j.Metrics = "sparse_categorical_crossentropy", nil
	j.Data = &dataset.Synthetic{Samples: 96, TestSamples: 20, Features: 7, Classes: 3, Seed: 8}
	j.Model = []job.Section{nn.NewDense(9, "relu"), nn.NewDense(3, "softmax")}
	j.Optimizer = adam(0.3)
	j.Batch, j.Epochs = job.Batch{Global: 16, Microbatch: 3}, 12
	j.Validation = &job.Validation{Split: 0.25}
	j.EarlyStopping = nil
	j.Checkpoint.EverySteps, j.Checkpoint.Keep, j.Checkpoint.Replicas = 6, 2, 3
}

func quantized(j *job.Job) {
	plain(j)
	j.Name, j.Numerics = "quantized", 4
	j.Data = &dataset.Synthetic{Samples: 102, TestSamples: 20, Features: 5, Classes: 4, Seed: 6}
	j.Sync = &job.Sync{VirtualWorkers: 3, LocalSteps: 1}
}

func rounds(j *job.Job) {
	stops(j)
	j.Name, j.Numerics = "rounds", 4
	j.Data = &dataset.Synthetic{Samples: 90, TestSamples: 20, Features: 6, Classes: 3, Seed: 5}
	j.Batch, j.Epochs = job.Batch{Global: 15, Microbatch: 3}, 37
	j.EarlyStopping.Patience = 37
	j.Sync = &job.Sync{VirtualWorkers: 5, LocalSteps: 10}
	j.Checkpoint.EverySteps = 12
}

// sometimesSlow gives one schedule in sixteen steps of minutes, as a language model has. Packets are not lost at random then: at these
// rates no such step would ever end.
func (o *Options) sometimesSlow() {
	if o.Flip || o.Standby || o.MaxPause > 0 || newRand(o.Seed, 0x5107).IntN(10) > 0 {
		return
	}
	f := &o.Faults
	o.Compute, f.Last = 3*time.Minute, 15*time.Minute
	f.Tail, f.Drop, f.HalfDone, f.Reset, f.Weights["slow"] = 0, 0, 0, 0, 0
	if o.NoFailures { // a node that leaves would break its group
		f.Weights["leave"] = 0
	}
	alone := 3 * o.Compute // a step of a single node
	o.FormBound += 5 * alone
	o.EndBound += alone
	// The pass in progress may be an evaluation, computed by one node while the others copy the state.
	// Each batch of a feed that an update pools may also be larger than the usual one.
	if t := o.Workload.Task; t.Validation != nil || t.HasPeriods() || t.HasFeed() {
		units, fed := step.MostUnits(t), shard.EvalPlan{N: t.Feed.LargestBatch, Micro: t.Plan.Micro}.Microbatches()
		fed *= max(1, t.Job.Batch.Pooled)
		longer := alone * time.Duration(max(0, longestEvaluation(t)-units, fed-units)) / time.Duration(units)
		o.FormBound, o.EndBound = o.FormBound+2*longer, o.EndBound+2*longer // the first one is computed twice
	}
}

// taskFor returns the workload's task with datasets that record what a process reads.
func (w *Workload) taskFor(who *process) *step.Task {
	t := *w.Task
	t.Train = &recordingDataset{t.Train, who, trainingShard}
	if t.Validation != nil {
		t.Validation = &recordingDataset{t.Validation, who, validationShard}
	}
	return &t
}

// recordingDataset is a dataset that records which samples are read.
type recordingDataset struct {
	dataset.Dataset
	p       *process
	shardOf func(t *step.Task, i int) int
}

func (r *recordingDataset) Read(i int, x, y []float32) (uint64, error) {
	if t := r.p.task; t.Sharded() {
		r.p.c.checks.readsShard(r.p, r.shardOf(t, i))
	}
	if f := r.p.c.failRead; f != nil && f(i) != nil {
		return 0, f(i)
	}
	id, err := r.Dataset.Read(i, x, y)
	if f := r.p.c.replaceRead; f != nil {
		id = f(r.p, i, id)
	}
	r.p.readIDs = append(r.p.readIDs, id)
	return id, err
}

// trainedIDs returns the samples of a contribution among those that its computation has read. Spot checks come after them. Before them, a
// round on texts may have read all of its samples to count their tokens.
func (p *process) trainedIDs(a *step.Attempt, r shard.Range, c step.Contribution) []uint64 {
	if a.Fed != nil {
		return p.fedIDs(a, r)
	}
	if p.task.Sharded() && a.NonfiniteRetries > 0 && r.Len() > 0 {
		return p.borrowedIDs(a, r)
	}
	t, n, counted := p.c.workload.Task, int(c.Count), 0
	first, sum := p.readIDs[:min(n, len(p.readIDs))], uint64(0)
	for _, id := range first {
		sum += shard.Mix(id)
	}
	if sum == c.IDSum || a.Kind != step.Update || t.Job.Sync == nil {
		return first
	}
	for i := range step.UpdateSteps(t, a.Step) {
		counted += t.Plan.Count(a.Step + i)
	}
	return p.readIDs[min(counted, len(p.readIDs)):min(counted+n, len(p.readIDs))]
}

// hashVectors returns a hash that differs whenever a single element differs.
func hashVectors(vectors ...[]float32) uint64 {
	h := uint64(14695981039346656037)
	for _, v := range vectors {
		for _, x := range v {
			h = mixHash(h, uint64(math.Float32bits(x)))
		}
	}
	return h
}

func mixHash(h, x uint64) uint64 { return bits.RotateLeft64((h^x)*1099511628211, 23) }

// quickDigest returns that of the state of a process.
func (p *process) quickDigest() uint64 {
	defer p.observe()()
	return p.c.workload.quickDigest(p.state())
}

// quickDigest is a fast digest of the visible parts of a state. It does not read the vectors of a program, since that
// would refresh them from a device, and so hide that a node has forgotten to.
func (w *Workload) quickDigest(s *step.State) (h uint64) {
	if w.Task.Program != nil {
		sums := step.ChecksumsOf(s, step.Sequential)
		h = mixHash(mixHash(0, sums.Watch), sums.Audit)
	} else {
		h = hashVectors(append(s.Slots(), s.Params())...)
	}
	for _, x := range []uint64{s.Transition, s.Step, s.Samples, s.Skipped, s.Repeats, uint64(len(s.History)), uint64(len(s.Next))} {
		h = mixHash(h, x)
	}
	for _, exps := range [][]int16{s.GradExps, s.TrainExps, s.EvalExps} {
		for _, e := range exps {
			h = mixHash(h, uint64(e))
		}
	}
	for _, x := range s.Running {
		h = mixHash(h, math.Float64bits(float64(x)))
	}
	return mixHash(mixHash(h, uint64(s.Stopping.BestEpoch)), uint64(s.Stopping.Wait))
}
