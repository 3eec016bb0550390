package agent

import (
	"context"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/train/report"
)

// An operation that hangs in the operating system can't be interrupted. These tests let it continue at their end, so that no
// goroutine is left.

// hangingData hangs after some reads, until resume is closed.
type hangingData struct {
	dataset.Dataset
	left   atomic.Int64  // reads before it hangs
	hangs  chan struct{} // closed when a read hangs
	resume chan struct{}
	once   sync.Once
}

// hangAfter makes the training data of a task hang after some reads.
func hangAfter(task *step.Task, reads int64) *hangingData {
	d := &hangingData{Dataset: task.Train, hangs: make(chan struct{}), resume: make(chan struct{})}
	d.left.Store(reads)
	task.Train = d
	return d
}

func (d *hangingData) Read(i int, x, y []float32) (uint64, error) {
	if d.left.Add(-1) < 0 {
		d.once.Do(func() { close(d.hangs) })
		<-d.resume
	}
	return d.Dataset.Read(i, x, y)
}

// wait returns when a read hangs.
func (d *hangingData) wait(t *testing.T) {
	t.Helper()
	select {
	case <-d.hangs:
	case <-time.After(stallLimit + busy):
		t.Fatal("no read hangs")
	}
}

// hangingDisk creates no file until resume is closed.
type hangingDisk struct {
	checkpoint.FS
	resume chan struct{}
}

func (d *hangingDisk) Create(path string) (checkpoint.File, error) {
	<-d.resume
	return d.FS.Create(path)
}

// ends waits until a node has ended and returns how.
func (f *testCluster) ends(t *testing.T, name string, limit time.Duration) outcome {
	t.Helper()
	defer time.AfterFunc(limit, func() { f.dog.Fail("%s has not ended within %s", name, limit) }).Stop()
	var o outcome
	f.until("the end of "+name, func() (ended bool) {
		f.mu.Lock()
		defer f.mu.Unlock()
		o, ended = f.out[name]
		return ended
	})
	return o
}

// Limits of package replica.
const (
	stallLimit = time.Second
	stuckLimit = 10 * time.Second
	saveLimit  = 30 * time.Second
)

const busy = time.Minute // added to all limits, for machines under load and the race detector

// The other nodes continue without a node whose data hang, and report why. That node ends with an error.
func TestOthersContinueWhenDataOfANodeHang(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	task, sick := smallTask(t), smallTask(t)
	want := fitted(t, task)
	data := hangAfter(sick, 100) // enough steps for all nodes to know how long one takes
	f := newCluster(t, task)
	f.mayFail = []string{"c"}
	defer f.wg.Wait()
	defer close(data.resume)
	start := func(name, seed string, of *step.Task) {
		c := f.config(name, seed, 3)
		c.Task, c.Even = of, true // or the slow node would read less than the others
		f.start(t.Context(), c)
	}
	start("a", "", task)
	seed := f.awaitSeed()
	start("b", seed, task)
	start("c", seed, sick)
	data.wait(t)
	for _, name := range []string{"a", "b"} {
		if o := f.ends(t, name, stallLimit+stuckLimit+replica.HangLimit+busy); o.err != nil || o.StateSHA256 != want {
			t.Errorf("%s: %+v", name, o)
		}
	}
	waits := "it is waiting for samples of " + data.Info().Name
	isStuck := f.reported("it answers pings, but has made no progress for ") // 10s, or more if steps are slow
	if !f.reported("c lost at step") || !isStuck || !f.reported("s: "+waits+"; ") || !f.reported(waits+"; 2 nodes") {
		t.Errorf("no event says that c is lost and what it waits for: %q", f.events)
	}
	if o := f.ends(t, "c", 2*replica.HangLimit+busy); o.err == nil || !strings.Contains(o.err.Error(), waits) {
		t.Errorf("c: %v", o.err)
	}
}

// A node whose data hang can still leave: it abandons the step.
func TestNodeCanLeaveWhenItsDataHang(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	task := smallTask(t)
	data := hangAfter(task, 0)
	f := newCluster(t, task)
	defer f.wg.Wait()
	defer close(data.resume)
	ctx, leave := context.WithCancel(t.Context())
	f.start(ctx, f.config("a", "", 0))
	f.awaitSeed()
	data.wait(t)
	leave()
	if o := f.ends(t, "a", 3*replica.HangLimit+busy); o.err != nil {
		t.Error(o.err)
	}
}

// A disk that hangs stops neither training nor, for long, the end of the node.
func TestTrainingContinuesWhenTheDiskHangs(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	task := smallTask(t)
	want := fitted(t, task)
	disk := &hangingDisk{checkpoint.OS(), make(chan struct{})}
	f := newCluster(t, task)
	f.mayFail = []string{"a"}
	defer f.wg.Wait()
	c := f.config("a", "", 2)
	c.fs = disk
	defer func() { // the writer continues and deletes its temporary directory
		close(disk.resume)
		for started := time.Now(); time.Since(started) < busy; time.Sleep(10 * time.Millisecond) {
			if left, _ := filepath.Glob(filepath.Join(c.Checkpoints, "*", ".tmp-*")); len(left) == 0 {
				return
			}
		}
		t.Error("a temporary directory is left")
	}()
	f.start(t.Context(), c)
	f.start(t.Context(), f.config("b", f.awaitSeed(), 2))
	if o := f.ends(t, "b", busy); o.err != nil || o.StateSHA256 != want {
		t.Errorf("b: %+v", o)
	}
	o := f.ends(t, "a", saveLimit+2*replica.HangLimit+busy)
	if !o.Finished || o.StateSHA256 != want || o.err == nil || !strings.Contains(o.err.Error(), "the disk has made no progress for 30s") {
		t.Errorf("a: %v, %+v", o.err, o)
	}
}

// A parent process that does not read the lines of a node does not stop it.
func TestTrainingContinuesWhenTheParentDoesNotRead(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	task := smallTask(t)
	f := newCluster(t, task)
	f.start(t.Context(), f.config("a", "", 2))
	seed := f.awaitSeed()
	read := make(chan struct{})
	resume := sync.OnceFunc(func() { close(read) })
	defer resume()
	done := make(chan outcome, 1)
	c := f.config("b", seed, 2)
	c.Line = func(report.Line) { <-read }
	go func() {
		r, err := f.runHere(t.Context(), c)
		done <- outcome{r, err}
	}()
	if o := f.ends(t, "a", busy); o.err != nil || !o.Finished {
		t.Errorf("a: %+v", o)
	}
	resume()
	if o := <-done; o.err != nil || !o.Finished {
		t.Errorf("b: %+v", o)
	}
	f.wg.Wait()
}
