package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// The kinds of file operations of a node. All but the first two are on checkpoints.
var operations = []string{
	"read data", "write journal",
	"mkdir", "mkdirtemp", "create", "write", "sync", "close", "syncdir", "rename", "readdir", "open", "read", "remove",
}

// phases has the step after which an outage begins in each phase. In "fail", the node meets a corrupt sample.
var phases = map[string]uint64{"resume": 0, "train": 14, "leave": 19, "stop": 19, "fail": 19, "finish": 38}

// The lengths of an outage. The limit of a node that meets an endless one is shortened.
const (
	once      = time.Duration(0)
	forAWhile = 60 * time.Millisecond
	forLonger = 2 * time.Second
	endless   = time.Hour
)

// outage makes one kind of operation fail, from its first use after arm.
type outage struct {
	operation string
	length    time.Duration

	mu    sync.Mutex
	armed bool
	began time.Time
}

func (o *outage) arm() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.armed = true
}

// try returns the error of an operation, or nil if it works.
func (o *outage) try(operation string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case !o.armed || operation != o.operation:
		return nil
	case o.began.IsZero():
		o.began = time.Now()
	case time.Since(o.began) >= o.length:
		return nil
	}
	return &fs.PathError{Op: operation, Path: "share", Err: syscall.EIO}
}

// descriptor is an open file. It stays invalid after an error, as it does after the restart of a file server.
type descriptor struct {
	*outage
	err error
}

func (d *descriptor) try(operation string) error {
	if d.err == nil {
		d.err = d.outage.try(operation)
	}
	return d.err
}

// failingFS is the operating system's file system with an outage.
type failingFS struct {
	checkpoint.FS
	*outage
}

// unless returns err, or else the result of do.
func unless(err error, do func() error) error {
	if err != nil {
		return err
	}
	return do()
}

func (f failingFS) Mkdir(path string) error {
	return unless(f.try("mkdir"), func() error { return f.FS.Mkdir(path) })
}

func (f failingFS) Rename(from, to string) error {
	return unless(f.try("rename"), func() error { return f.FS.Rename(from, to) })
}

func (f failingFS) SyncDir(path string) error { return f.try("syncdir") } // no test cuts the power

func (f failingFS) RemoveAll(path string) error {
	return unless(f.try("remove"), func() error { return f.FS.RemoveAll(path) })
}

func (f failingFS) MkdirTemp(parent, prefix string) (string, io.Closer, error) {
	if err := f.try("mkdirtemp"); err != nil {
		return "", nil, err
	}
	return f.FS.MkdirTemp(parent, prefix)
}

func (f failingFS) ReadDir(path string) ([]string, error) {
	if err := f.try("readdir"); err != nil {
		return nil, err
	}
	return f.FS.ReadDir(path)
}

func (f failingFS) Create(path string) (checkpoint.File, error) {
	if err := f.try("create"); err != nil {
		return nil, err
	}
	file, err := f.FS.Create(path)
	return &failingFile{file, descriptor{outage: f.outage}}, err
}

func (f failingFS) Open(path string) (io.ReadCloser, int64, error) {
	if err := f.try("open"); err != nil {
		return nil, 0, err
	}
	file, size, err := f.FS.Open(path)
	if err != nil {
		return nil, 0, err
	}
	return &failingReader{file.(io.ReadSeekCloser), descriptor{outage: f.outage}, false}, size, nil
}

type failingFile struct {
	checkpoint.File
	descriptor
}

func (f *failingFile) Write(b []byte) (int, error) { return f.write("write", f.File, b) }
func (f *failingFile) Sync() error                 { return f.try("sync") }
func (f *failingFile) Close() error                { return errors.Join(f.try("close"), f.File.Close()) }

// write writes half of b if the operation begins to fail.
func (d *descriptor) write(operation string, w io.Writer, b []byte) (int, error) {
	if d.err != nil {
		return 0, d.err
	}
	if d.try(operation) != nil {
		b = b[:len(b)/2]
	}
	n, err := w.Write(b)
	return n, errors.Join(err, d.err)
}

// failingReader fails within a file, after a first byte.
type failingReader struct {
	io.ReadSeekCloser
	descriptor
	begun bool
}

func (r *failingReader) Read(b []byte) (int, error) {
	if !r.begun {
		r.begun, b = true, b[:min(len(b), 1)]
	} else if err := r.try("read"); err != nil {
		return 0, err
	}
	return r.ReadSeekCloser.Read(b)
}

func (r *failingReader) Seek(offset int64, whence int) (int64, error) {
	r.begun = true
	return r.ReadSeekCloser.Seek(offset, whence)
}

type failingJournal struct {
	file io.Writer
	descriptor
}

func (j *failingJournal) Write(b []byte) (int, error) { return j.write("write journal", j.file, b) }

var errCorruptSample = errors.New("the sample is corrupt")

type unreadableData struct {
	dataset.Dataset
	*outage
	corrupt atomic.Bool
}

func (d *unreadableData) Read(i int, x, y []float32) (uint64, error) {
	if d.corrupt.Load() {
		return 0, errCorruptSample
	}
	if err := d.try("read data"); err != nil {
		return 0, err
	}
	return d.Dataset.Read(i, x, y)
}

// outageTask has 40 steps.
func outageTask(t *testing.T) *step.Task {
	return changedTask(t, testjobs.Small, func(j *job.Job) {
		j.Batch, j.Epochs = job.Batch{Global: 40, Microbatch: 20}, 8
		j.Checkpoint.Keep = 1
	})
}

// runThrough runs a node in a copy of a run directory, or a new one for "", and begins an outage in a phase.
func runThrough(t *testing.T, from string, o *outage, phase string, at uint64) (*testCluster, outcome) {
	f := newCluster(t, outageTask(t))
	f.mayFail = []string{"a"}
	c := f.config("a", "", 0)
	if from != "" {
		if err := os.CopyFS(c.Dir, os.DirFS(from)); err != nil {
			t.Fatal(err)
		}
	}
	if phase == "train" { // in other phases, a periodic checkpoint would use up a short outage
		f.task.Job.Checkpoint.EverySteps = 16
	}
	data := &unreadableData{Dataset: f.task.Train, outage: o}
	f.task.Train, c.Threads, c.fs = data, 1, failingFS{checkpoint.OS(), o}
	c.journalWriter = func(file io.Writer) io.Writer { return &failingJournal{file, descriptor{outage: o}} }
	if o.length == endless {
		c.outageLimit = time.Millisecond
	}
	ctx, interrupt := context.WithCancelCause(t.Context())
	defer interrupt(nil)
	leaving, leaves := context.WithCancel(t.Context())
	defer leaves()
	c.Status = func(s *report.Status) {
		if slices.ContainsFunc(s.Members, func(m report.MemberStatus) bool { return m.Role == "leaving" }) {
			leaves()
		}
	}
	c.brake = func(attempt context.Context, step uint64) {
		if step < at {
			return
		}
		o.arm()
		switch phase {
		case "leave":
			interrupt(nil)
		case "stop":
			interrupt(errRunStopped)
		case "fail":
			data.corrupt.Store(true)
		}
		if ctx.Err() != nil {
			notify.Wait(attempt, leaving.Done(), 0) // or the last steps would overtake the signal
		}
	}
	if phase == "resume" {
		o.arm()
	}
	f.dog.Await("the exit of the node", f.start(ctx, c))
	return f, f.out["a"]
}

// newestStep returns the step of the newest checkpoint of node a, which must be intact, or 0.
func (f *testCluster) newestStep() uint64 {
	store := must(checkpoint.Open(checkpoint.OS(), f.config("a", "", 0).Checkpoints))(f.t)
	snap, skipped, err := store.Latest(f.task.Trajectory)
	if err != nil || skipped != nil {
		f.t.Fatalf("the newest checkpoint: %v, skipped %v", err, skipped)
	}
	return snap.Step
}

// checkJournal checks that the journal of node a is intact, and has each step up to the last exactly once.
func (f *testCluster) checkJournal(last uint64) {
	j := must(journal.Read(filepath.Join(f.dir, "a", rundir.JournalName)))(f.t)
	var steps, want []uint64
	for _, r := range j.Records {
		if r.T == "step" && r.Kind == string(step.Update) {
			steps = append(steps, r.Step)
		}
	}
	for s := range last {
		want = append(want, s+1)
	}
	if !slices.Equal(steps, want) || j.Flaws != nil || j.Torn != nil || j.Records[len(j.Records)-1].T != "end" {
		f.t.Errorf("the journal has the steps %v of %d, flaws %v, torn lines %v", steps, last, j.Flaws, j.Torn)
	}
}

// An outage that ends leaves no trace. After one that does not, the node has saved its last step, or named the steps
// that it has lost.
func TestEachFileOperationFailsInEachPhase(t *testing.T) {
	t.Parallel()
	want := fitted(t, outageTask(t))
	begun := t.TempDir()
	// In a subtest, the watchdog of the first node ends with it, and does not time the queue of all other subtests.
	hasBegun := t.Run("the first node", func(t *testing.T) {
		first, left := runThrough(t, "", &outage{}, "leave", 3)
		if left.err != nil || left.Step >= phases["train"] {
			t.Fatalf("it has left at step %d with %v", left.Step, left.err)
		}
		if err := os.CopyFS(begun, os.DirFS(filepath.Join(first.dir, "a"))); err != nil {
			t.Fatal(err)
		}
	})
	if !hasBegun {
		return
	}
	var failed sync.Map // the operations that have failed
	t.Cleanup(func() {
		for _, operation := range operations {
			if _, ok := failed.Load(operation); !ok && !t.Failed() {
				t.Errorf("no node has tried to %s", operation)
			}
		}
	})
	check := func(t *testing.T, o *outage, phase string) {
		f, end := runThrough(t, begun, o, phase, phases[phase])
		if !o.began.IsZero() {
			failed.Store(o.operation, true)
		}
		if end.Finished && end.StateSHA256 != want {
			t.Errorf("the final state is %s, want %s", end.StateSHA256, want)
		}
		saved := f.newestStep()
		if o.length == endless {
			named := f.reported(fmt.Sprintf(" to %d are in no checkpoint", end.Step))
			if end.Step > saved && (!named || end.err == nil) {
				t.Errorf("step %d of %d is saved, and the node exits with %v after %q", saved, end.Step, end.err, f.events)
			}
			return
		}
		if failed := phase == "fail"; errors.Is(end.err, errCorruptSample) != failed || !failed && end.err != nil {
			t.Errorf("the node exits with %v", end.err)
		}
		if saved != end.Step || f.reported("no checkpoint") || f.reported("corrupt checkpoint") {
			t.Errorf("step %d of %d is saved, after %q", saved, end.Step, f.events)
		}
		f.checkJournal(end.Step)
	}
	for _, operation := range operations {
		for phase := range phases {
			for _, length := range []time.Duration{once, forAWhile, endless} {
				t.Run(fmt.Sprintf("%s/%s/%v", operation, phase, length), func(t *testing.T) {
					longtest.Case(t, length != forAWhile && !longtest.Raced)
					t.Parallel()
					check(t, &outage{operation: operation, length: length}, phase)
				})
			}
		}
	}
	if !longtest.Enabled() {
		return
	}
	for phase := range phases {
		var together sync.WaitGroup // they mostly wait, so more of them run at once than -parallel allows
		for _, operation := range operations {
			together.Go(func() {
				t.Run(fmt.Sprintf("%s/%s/%v", operation, phase, forLonger), func(t *testing.T) {
					check(t, &outage{operation: operation, length: forLonger}, phase)
				})
			})
		}
		together.Wait()
	}
}

// A node that waits for its data says why, and does not count as stuck.
func TestANodeSaysWhyItWaitsForItsData(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	f := newCluster(t, outageTask(t))
	o := &outage{operation: "read data", length: endless}
	f.task.Train = &unreadableData{Dataset: f.task.Train, outage: o}
	c := f.config("a", "", 0)
	c.brake = func(_ context.Context, step uint64) {
		if step == 3 {
			o.arm()
		}
	}
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	c.Line = func(l report.Line) {
		if e := l.Event; e != nil && e.EventKind() == report.EventData && strings.Contains(e.Text, syscall.EIO.Error()) {
			leave()
		}
	}
	if r, err := f.runHere(ctx, c); err != nil || r.Step < 4 || r.Step != f.newestStep() {
		t.Errorf("the node exits at step %d with %v", r.Step, err)
	}
}

// The others report why a node is lost, although that announces its exit while it saves.
func TestOthersContinueWithoutANodeThatCannotReadItsData(t *testing.T) {
	t.Parallel()
	f := newCluster(t, outageTask(t))
	f.mayFail = []string{"b"}
	a, b := f.config("a", "", 2), f.config("b", "", 2)
	b.Task, a.Even, b.Even = outageTask(t), true, true
	data := &unreadableData{Dataset: b.Task.Train, outage: &outage{}}
	b.Task.Train = data
	b.brake = func(_ context.Context, step uint64) { data.corrupt.Store(step >= 5) }
	f.run(t.Context(), a, b)
	f.checkFinished(fitted(t, f.task), "a")
	if o := f.out["b"]; !errors.Is(o.err, errCorruptSample) || o.Checkpoint == "" {
		t.Errorf("b exits with %v, and the checkpoint %q", o.err, o.Checkpoint)
	}
	if !f.reported("b lost at step") || !f.reported(errCorruptSample.Error()) || f.reported("no checkpoint") {
		t.Errorf("the events are %q", f.events)
	}
}
