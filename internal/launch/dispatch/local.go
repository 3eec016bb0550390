package dispatch

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/engine/nights"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/node/inbox"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/node/swarm"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// local is the run on this machine. It is the source from which the first remote machine is seeded.
type local struct {
	dir         rundir.Dir
	jobFile     string
	checkpoints string
	log         *slog.Logger
	task        *step.Task // that of prepared
	prepared    *run.Prepared
	feed        *inbox.Store    // nil unless the job has a feed
	warnings    map[string]bool // already logged here, so the nodes' repetitions are not shown

	// These are set by load.
	version, step uint64 // of the newest state
	finished      bool
	start         func() *swarm.State    // the initial state of a fork, or nil
	published     func() []hub.Published // the public files that have pieces of that
	data          func() (*dataset.Share, error)
}

// openLocal builds the task of a request, without writing any file. rec may be nil.
func openLocal(ctx context.Context, o runner.Request, rec *record, log *slog.Logger) (*local, error) {
	l := &local{dir: rundir.Dir(o.Dir), jobFile: o.JobFile, log: log, warnings: map[string]bool{}}
	var bucket string
	if l.checkpoints, bucket = run.CheckpointDir(o.Job, o.Dir); bucket != "" {
		return nil, run.Invalid("checkpoint.dir is the bucket %s, which machines that get their job from this one don't open: remove it from %s", bucket, o.JobFile)
	}
	o.Job = new(*o.Job) // a copy, since opening a job adds the layers of its base
	if rec != nil {     // keep the run's numerics version, which no local checkpoint may record
		if version := job.NumericsOf([]byte(rec.Invitation.Job)); o.Job.CanResume(version) {
			o.Job.Resume(version)
		}
		o.Loader.Env.Parts = rec.Parts // likewise
	}
	o.Loader.Env = o.Data.Env(o.Loader.Env, o.Dir)
	origin, err := o.Loader.FindOrigin(ctx, o.Job, l.checkpoints, o.Fork)
	if err != nil {
		return nil, err
	}
	if l.prepared, err = o.Loader.Prepare(ctx, o.Job, origin); err != nil {
		return nil, err
	}
	l.task = l.prepared.Task
	if l.task.HasFeed() {
		l.feed = inbox.NewStore(l.checkpoints)
	}
	notes, _ := diag.Summary(l.prepared.Notes) // the logs of the nodes have the details
	for _, note := range notes {
		l.warnings[run.NoteText(note)] = true
		log.Info(run.NoteText(note))
	}
	return l, nil
}

func (l *local) close() { l.prepared.Close() }

// load finds the state to resume from, and writes the files that every run directory has from the start.
func (l *local) load(ctx context.Context) error {
	store, err := checkpoint.Open(checkpoint.OS(), l.checkpoints)
	if err != nil {
		return err
	}
	var resumed report.Event
	state, err := replica.LoadState(l.task, store, func(e report.Event) {
		if e.EventKind() == report.EventCorrupt {
			l.log.Warn(e.Text)
		} else {
			resumed = e
		}
	})
	if other, ok := errors.AsType[*replica.OtherRunError](err); ok {
		return (*train.OtherTrajectoryError)(other)
	} else if err != nil {
		return err
	}
	l.version, l.step, l.finished = state.Transition, state.Step, state.Next == step.Done
	if err := l.prepared.Keep(ctx); err != nil {
		return err
	}
	if resumed.Run != "" { // this run extends a shorter run, which the machines don't know
		if err := l.recordContinuation(resumed); err != nil {
			return err
		}
	}
	if l.version > 0 && !files.Exists(store.Path(l.task.Trajectory, l.version)) {
		if _, err := store.Save(step.Snapshot(l.task, state)); err != nil {
			return err
		}
	}
	l.start = sync.OnceValue(func() *swarm.State {
		if start := l.task.ForkStart(); start != nil {
			return swarm.Of(start)
		}
		return nil
	})
	l.published = sync.OnceValue(func() []hub.Published { return l.locatePublished(ctx) })
	l.data = sync.OnceValues(func() (*dataset.Share, error) { return l.task.Share(ctx) })
	return l.dir.RememberJob(l.jobFile)
}

// locatePublished looks for the initial weights in the models that the job names.
func (l *local) locatePublished(ctx context.Context) (all []hub.Published) {
	if l.task.Job.Weights == nil || l.start() == nil {
		return nil
	}
	for _, model := range l.task.Job.Weights.Published {
		found, err := hub.Locate(ctx, model, l.start().Contents())
		if err != nil {
			l.log.Warn("cannot read the cache of a model, so this machine sends its weights", "model", model, "error", err)
		}
		all = append(all, found...)
	}
	return all
}

// pruneNights removes the checkpoints and the journals of earlier nights that the fetched one makes obsolete.
func (l *local) pruneNights() {
	store, err := checkpoint.Open(checkpoint.OS(), l.checkpoints)
	if err == nil {
		err = nights.Prune(store, l.task.Trajectory, l.task.Job.Checkpoint.Keep)
	}
	if l.task.HasPeriods() {
		err = errors.Join(err, journal.PruneNights(string(l.dir)))
	}
	if err != nil { // it only costs space
		l.log.Warn("cannot remove the files of earlier runs", "error", err)
	}
}

// recordContinuation writes the journal entry that links this run to the run it extends, so that both share one
// history.
func (l *local) recordContinuation(e report.Event) error {
	w, err := journal.Open(string(l.dir))
	if err != nil {
		return err
	}
	const node = "client"
	t, now := l.task, time.Now()
	w.Write(journal.Record{T: "event", Time: now, Node: node, Kind: e.Kind, Text: e.Text, Step: e.Step, Run: e.Run})
	w.Write(journal.Record{
		T: "start", Time: now, Node: node, Transition: l.version, Step: l.step, Text: hex.EncodeToString(t.Trajectory[:]),
		Job: t.Job.Name, Epochs: t.Epochs(), Steps: t.TotalSteps(),
		PositiveClass: t.PositiveText(), Tokens: t.PredictsTokens(),
	})
	w.Write(journal.Record{T: "end", Time: now, Node: node, Transition: l.version, Step: l.step, Text: "left the run to its machines"})
	return w.Close()
}

func (l *local) answer(ctx context.Context, r pipe.Request) ([]byte, error) {
	switch p, name := pull.Of(r.Name); p {
	case pull.Start:
		if name == host.PublishedName {
			return json.Marshal(l.published())
		}
		return l.start().Answer(name, r.Offset)
	case pull.Checkpoints:
		return pull.Answer(l.checkpoints, name, r.Offset, r.Length)
	case pull.Feed:
		if l.feed == nil {
			return nil, errors.New("the job has no feed")
		}
		return l.feed.Answer(ctx, name)
	}
	data, err := l.data()
	if err != nil {
		return nil, err
	}
	return pull.AnswerData(ctx, data, r.Name, r.Offset, r.Length)
}

func (l *local) prepare() (uint64, error) {
	if _, err := l.data(); err != nil { // preparing the data may take longer than the machine waits for an answer
		return 0, err
	}
	store, err := checkpoint.Open(checkpoint.OS(), l.checkpoints)
	if err != nil {
		return 0, err
	}
	fetched, err := newestIntact(store, l.task.Trajectory, l.version)
	return max(l.version, fetched.Version), err
}

// driverCache is the default limit of the kernels that NVIDIA's driver keeps, in bytes.
const driverCache = 1 << 30

func (l *local) needs(k Kubernetes) (memory, storage int64) {
	present := (k.Pods + 1) / 2 // half of the pods may be away, or slow
	storage = storageOf(l.task, present)
	if onCard, err := step.WithDevice(l.task, nil); err == nil && k.GPUs > 0 { // a job of layers stays on the CPU
		const driver = 1 << 30 // bytes of the process of a card, while it compiles
		return int64(k.GPUs) * (memoryOf(onCard, k.threads(), max(1, present)) + driver), storage + driverCache
	}
	return memoryOf(l.task, k.CPUs, max(1, present)), storage
}

// fingerprint is the same for all nights of a job, so that they share the objects that a user has applied.
func (l *local) fingerprint() [32]byte {
	if l.task.HasPeriods() {
		return sha256.Sum256(l.task.Job.Canonical())
	}
	return l.task.Trajectory
}
