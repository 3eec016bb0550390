package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/internal/engine/nights"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/train/report"
)

// saver writes checkpoints in the background, one at a time. The loop owns it.
type saver struct {
	store   *checkpoint.Store
	writer  *checkpoint.Writer
	disk    *atomic.Uint64 // grows while operations on the files of checkpoints make progress
	queue   *queue
	journal *journal.Writer
	mirror  *mirror.Mirror // nil if checkpoints are not copied elsewhere
	log     *slog.Logger
	ctx     context.Context // ends the retries
	writes  *retrier
	keep    int    // the number of checkpoints to retain
	prepare func() // see checkpoint.WriterConfig

	giveWay func(bytes int64) (freed bool) // evicts cached data

	hasNights bool // the job has periods, so a final checkpoint makes earlier runs obsolete

	abandoned *atomic.Bool // all further writes fail with errAbandoned

	done   func(checkpoint.Result) // for the snapshot that is being written; nil before the first
	newest string                  // path of the newest checkpoint that this process wrote; "" if there is none
	saved  time.Time               // when it was complete
}

// checkpointFS returns the file system of the node's stores. Its writes fail once abandoned is set.
func (a *agent) checkpointFS(abandoned *atomic.Bool) checkpoint.FS {
	fsys := a.retrying(cmp.Or(a.cfg.fs, checkpoint.OS()))
	if a.cfg.Sweeps != nil {
		fsys = locklessFS{fsys, a.cfg.Sweeps}
	}
	return abandonableFS{fsys, abandoned}
}

func newSaver(a *agent) (*saver, error) {
	abandoned := new(atomic.Bool)
	fsys, progress := checkpoint.Watch(a.checkpointFS(abandoned))
	store, err := checkpoint.Open(fsys, a.cfg.Checkpoints)
	if err != nil {
		return nil, err
	}
	if !a.task.LacksWeights() {
		store.Decoder.Known = a.task.FrozenTensors()
	}
	return &saver{
		store: store, disk: progress, abandoned: abandoned, queue: a.queue, journal: a.report.journal,
		mirror: a.cfg.Mirror, log: a.log, ctx: a.ctx, writes: a.newRetrier("write a checkpoint", disk.IsTransient),
		hasNights: a.task.HasPeriods(), giveWay: a.giveWay,
	}, nil
}

// locklessFS applies Config.Sweeps. A wrong answer is harmless: a writer that loses its directory starts again.
type locklessFS struct {
	checkpoint.FS
	sweeps func() bool
}

// Abandoned implements checkpoint.FS.
func (f locklessFS) Abandoned(string) (bool, error) { return f.sweeps(), nil }

var errAbandoned = errors.New("the node has stopped")

// abandonableFS implements saver.abandoned.
type abandonableFS struct {
	checkpoint.FS
	abandoned *atomic.Bool
}

// Create implements checkpoint.FS.
func (f abandonableFS) Create(path string) (checkpoint.File, error) {
	file, err := f.FS.Create(path)
	if err != nil {
		return nil, err
	}
	return abandonableFile{file, f.abandoned}, nil
}

type abandonableFile struct {
	checkpoint.File
	abandoned *atomic.Bool
}

func (f abandonableFile) Write(b []byte) (int, error) {
	if f.abandoned.Load() {
		return 0, errAbandoned
	}
	return f.File.Write(b)
}

// restore downloads newer checkpoints of the run, or of a run that it continues, from Config.Mirror.
func (a *agent) restore(ctx context.Context) error {
	if a.cfg.Mirror == nil {
		return nil
	}
	t := a.task
	var others []checkpoint.Run
	skipped, err := a.cfg.Mirror.Restore(ctx, a.saver.store, t.Trajectory, func(r checkpoint.Run) bool {
		continued := t.Earlier(r.ID, r.Job) != nil
		if !continued && !t.IsOtherNight(r.ID, r.Job) {
			others = append(others, r)
		}
		return continued
	})
	for _, s := range skipped {
		a.Report(report.Event{Time: time.Now(), Kind: string(report.EventCorrupt), Text: fmt.Sprintf("skipped a corrupt checkpoint: %s: %s", s.Path, s.Reason)})
	}
	if err != nil {
		return err
	}
	return a.warnOfOtherInputs(others)
}

// warnOfOtherInputs warns if the node has no checkpoint to resume from, although one of the other runs in its bucket has the same job. A
// directory with such a run is rejected, but runs may share a bucket.
func (a *agent) warnOfOtherInputs(others []checkpoint.Run) error {
	local, err := a.saver.store.Trajectories()
	if err != nil || slices.ContainsFunc(local, func(r checkpoint.Run) bool { return r.Newest.Transition > 0 }) {
		return err
	}
	for _, r := range others {
		if changed := replica.ChangedInputs(a.task, r); changed != "" {
			e := report.Event{Time: time.Now(), Kind: string(report.EventBucket), Text: fmt.Sprintf("the bucket has another run of this job, which is not resumed: %s. "+
				"To resume %s, undo the change; otherwise give this run its own URL", changed, r.Newest.Path)}
			a.log.Warn(e.Text)
			e.Text = "warning: " + e.Text // as in the other events of a bucket
			a.report.parent.send(report.Line{Event: &e})
			break
		}
	}
	return nil
}

// start starts the writer's goroutine. keep is the number of checkpoints to retain.
func (s *saver) start(keep int) {
	s.keep = keep
	s.writer = checkpoint.NewWriter(checkpoint.WriterConfig{Store: s.store, Keep: keep, Prepare: s.prepare, Done: s.written})
}

// save writes a snapshot after the journal records of its steps, so a checkpoint never has steps that are missing from the journal, even if
// the process is killed.
func (s *saver) save(snap *checkpoint.Snapshot, done func(checkpoint.Result)) {
	s.done = done
	s.journal.Then(func() {
		if back := s.writer.Submit(snap); back != nil {
			s.written(checkpoint.Result{Snapshot: back, Err: errors.New("the writer is closed")})
		}
	})
}

// retry writes a snapshot again while the result is a transient error, or while cached data can give way on a full
// disk. It writes all files, since a failed sync may have dropped any of their content.
func (s *saver) retry(r checkpoint.Result) checkpoint.Result {
	write := func() error {
		began := time.Now()
		r = checkpoint.WriteOne(s.store, s.keep, r.Snapshot)
		r.Took = time.Since(began)
		return r.Err
	}
	err := s.writes.retry(s.ctx, r.Err, write)
	const mostEvictions = 8 // other nodes may take the space, and a quota may be smaller than the disk
	for n := 0; n < mostEvictions && disk.NeedsSpace(err) && s.giveWay(CheckpointBytes(r.Snapshot)); n++ {
		err = s.writes.do(s.ctx, write)
	}
	r.Err = err
	return r
}

// CheckpointBytes returns about the size of a snapshot's checkpoint, without a base that checkpoints share.
func CheckpointBytes(s *checkpoint.Snapshot) int64 {
	const manifestBytes = 16 << 10
	bytes := int64(manifestBytes + len(s.Meta) + len(s.Job) + len(s.Data))
	for _, t := range slices.Concat(s.Model, s.State) {
		if !s.Frozen[t.Name] {
			bytes += 4 * int64(len(t.Data))
		}
	}
	return bytes
}

// written runs on the goroutine of the writer or of the journal.
func (s *saver) written(r checkpoint.Result) {
	r = s.retry(r)
	if s.hasNights && r.Err == nil && !r.Snapshot.Intermediate {
		r.PruneErr = errors.Join(r.PruneErr, nights.Prune(s.store, r.Snapshot.Trajectory, s.keep))
	}
	if s.mirror != nil && r.Err == nil { // before the writer can remove the checkpoint
		s.mirror.Offer(s.store, r.Snapshot.Trajectory, r.Snapshot.Transition)
	}
	s.queue.post(func() {
		if r.Err == nil {
			s.newest, s.saved = r.Saved.Path, time.Now()
		}
		if r.PruneErr != nil {
			s.log.Warn("old checkpoints could not be deleted", "error", r.PruneErr)
		}
		s.done(r)
	})
}

// stop waits for the writer as long as the disk makes any progress within replica.HangLimit. It does not wait for a large initial state
// that no checkpoint needs yet.
func (s *saver) stop() {
	s.abandoned.Store(s.done == nil && s.newest == "")
	var err error
	for before := s.disk.Load() + 1; before != s.disk.Load(); {
		before = s.disk.Load()
		ctx, cancel := context.WithTimeout(context.Background(), replica.HangLimit)
		err = s.writer.Close(ctx)
		cancel()
		if err == nil {
			return
		}
	}
	s.log.Error("the last checkpoint may be missing", "error", err)
}
