package journal

import (
	"fmt"
	"io"
	"path/filepath"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// Writer appends records to a journal on a separate goroutine, since a network disk can be arbitrarily slow. Step records are batched; all
// others are written immediately.
//
// What the disk rejects is kept and written again, starting with the byte at which the write failed. A disk that is full for a while
// therefore leaves no trace in the journal, and neither does a file server that restarts.
type Writer struct {
	out  *appender // used by the goroutine alone
	path string
	wake notify.Signal // there is work for the goroutine
	done chan struct{} // closed when the goroutine has ended

	mu      sync.Mutex
	records []Record // that are not encoded yet
	spare   []Record // memory for the next ones
	after   []func() // to call when records are written
	pending int      // number of records of Write that are not completely written
	err     error    // why records are not being written; nil after a successful write
	closed  bool

	closeLimit time.Duration // how long Close waits for the disk
}

const (
	maxSteps   = 200     // step records are written without Flush once more than this many are pending
	maxRecords = 100_000 // number of pending records at which further steps are dropped; other records are dropped at twice as many
)

var errStuck = fmt.Errorf("the disk is not responding: %d lines are pending, and further steps are dropped", maxRecords)

// Open opens the journal in dir for appending, and creates it if necessary.
func Open(dir string) (*Writer, error) { return OpenThrough(dir, nil) }

// OpenThrough is like Open, but passes each file that it opens to through, and writes to the result. That lets tests
// inject faults. through may be nil.
func OpenThrough(dir string, through func(file io.Writer) io.Writer) (*Writer, error) {
	if err := files.MkdirPrivate(dir); err != nil {
		return nil, fmt.Errorf("run directory: %w", err)
	}
	path := rundir.Dir(dir).Journal()
	return start(path, func() (file, error) {
		f, err := openFile(path)
		if err != nil || through == nil {
			return osFile{f, f}, err
		}
		return osFile{through(f), f}, nil
	})
}

// start starts a Writer for the file that open returns.
func start(path string, open func() (file, error)) (*Writer, error) {
	out, err := newAppender(open)
	if err != nil {
		return nil, fmt.Errorf("journal: %w", err)
	}
	w := &Writer{out: out, path: path, wake: notify.NewSignal(), done: make(chan struct{}), closeLimit: 5 * time.Second}
	w.wake.Send()
	go w.run()
	return w, nil
}

// run writes records until the Writer is closed.
func (w *Writer) run() {
	defer close(w.done)
	unwritten := 0 // number of records that out has received since it last wrote all
	for range w.wake {
		records, after, last := w.take()
		for _, r := range records {
			w.out.add(r)
		}
		unwritten += len(records)
		err := w.out.flush()
		if last {
			err = w.finish(err)
		}
		w.wrote(unwritten, err)
		if err == nil {
			unwritten = 0
		}
		for _, f := range after {
			f()
		}
		if last {
			return
		}
	}
}

// finish takes the result of the last write, repeats that during a short outage, and closes the file.
func (w *Writer) finish(err error) error {
	const pause = 50 * time.Millisecond
	giveUp := time.Now().Add(w.closeLimit / 2) // so that Close does not take the disk for hung
	for disk.IsTransient(err) && time.Now().Before(giveUp) {
		time.Sleep(pause)
		err = w.out.flush()
	}
	if err != nil {
		return err
	}
	return w.out.close()
}

func (w *Writer) take() (records []Record, after []func(), last bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	records, after = w.records, w.after
	clear(w.spare)
	w.records, w.spare, w.after = w.spare[:0], records, nil
	return records, after, w.closed
}

// wrote notes the result of writing n records.
func (w *Writer) wrote(n int, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = err
	if err == nil {
		w.pending -= n
	}
}

// Write adds a record. It never waits for the disk.
func (w *Writer) Write(r Record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.pending >= maxRecords && w.err == nil {
		w.err = errStuck
	}
	if w.closed || w.pending >= maxRecords && r.T == "step" || w.pending >= 2*maxRecords {
		return
	}
	w.pending++
	if w.records = append(w.records, r); r.T != "step" || len(w.records) > maxSteps {
		w.wake.Send()
	}
}

// Flush starts to write all records so far. It returns an error while the disk rejects them or does not respond.
func (w *Writer) Flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wake.Send()
	return w.err
}

// Then calls f on another goroutine once all records so far are written, or writing has failed.
func (w *Writer) Then(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.after = append(w.after, f)
	w.wake.Send()
}

// Rotate writes the records so far, and continues in a new journal: see rundir.Dir.RotateJournal.
func (w *Writer) Rotate() error {
	done := make(chan error, 1)
	w.Then(func() { done <- w.out.replace(rundir.Dir(filepath.Dir(w.path)).RotateJournal) })
	if err := <-done; err != nil {
		return fmt.Errorf("the journal of the previous run can't be rotated: %w", err)
	}
	return nil
}

// Unwritten returns the text that the disk has rejected until Close. [AppendLines] continues the journal with it.
func (w *Writer) Unwritten() []byte {
	if !notify.Closed(w.done) { // a write still hangs
		return nil
	}
	return w.out.text
}

// Close writes the remaining records and returns an error if that fails. If the disk does not respond, it
// gives up after closeLimit.
func (w *Writer) Close() error {
	w.mu.Lock()
	w.closed = true
	w.wake.Send()
	w.mu.Unlock()
	select {
	case <-w.done:
	case <-time.After(w.closeLimit):
		return fmt.Errorf("journal: writing the last lines of %s timed out after %s", w.path, w.closeLimit)
	}
	if w.err != nil { // the goroutine has ended
		return fmt.Errorf("journal: %w", w.err)
	}
	return nil
}
