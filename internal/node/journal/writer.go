package journal

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// Writer appends records to a journal on a separate goroutine, since a network disk can be arbitrarily slow. Step records are batched; all
// others are written immediately.
//
// What the disk rejects is kept and written again, starting with the byte at which the write failed. A disk that is full for a while
// therefore leaves no trace in the journal.
type Writer struct {
	file io.WriteCloser
	path string
	wake notify.Signal // there is work for the goroutine
	done chan struct{} // closed when the goroutine has ended

	last seal   // of the last line; used by the goroutine alone, as is text
	text []byte // lines to write; after a failed write, it may start within a line

	mu      sync.Mutex
	records []Record // that are not encoded yet
	spare   []Record // memory for the next ones
	after   []func() // to call when records are written
	pending int      // number of records that are not completely written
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
func Open(dir string) (*Writer, error) {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return nil, fmt.Errorf("run directory: %w", err)
	}
	f, err := os.OpenFile(rundir.Dir(dir).Journal(), os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o666)
	if err != nil {
		return nil, fmt.Errorf("journal: %w", err)
	}
	last, torn, err := readTail(f)
	if err != nil {
		f.Close() // nothing was written
		return nil, fmt.Errorf("journal: %s: %w", f.Name(), err)
	}
	return start(f, f.Name(), last, torn), nil
}

// start starts a Writer that appends to a journal after the line with the seal last.
func start(file io.WriteCloser, path string, last seal, torn bool) *Writer {
	w := &Writer{file: file, path: path, last: last, wake: notify.NewSignal(), done: make(chan struct{}), closeLimit: 5 * time.Second}
	if torn {
		w.text = append(w.text, '\n')
	}
	go w.run()
	w.Write(Record{T: "open", Time: time.Now()})
	return w
}

// readTail returns the seal of the last line that has one, and whether the file ends within a line,
// as after a crash.
func readTail(f *os.File) (last seal, torn bool, err error) {
	info, err := f.Stat()
	if err != nil {
		return seal{}, false, err
	}
	tail := make([]byte, min(info.Size(), 2*MaxLine))
	if n, err := f.ReadAt(tail, info.Size()-int64(len(tail))); n < len(tail) {
		return seal{}, false, err
	}
	torn = len(tail) > 0 && tail[len(tail)-1] != '\n'
	lines := bytes.Split(tail, []byte("\n"))
	for _, line := range slices.Backward(lines[:len(lines)-1]) {
		var r Record
		if _, sum, ok := cutSum(line); ok && json.Unmarshal(line, &r) == nil {
			return seal{r.Number, sum}, torn, nil
		}
	}
	return seal{}, torn, nil
}

// run writes records until the Writer is closed.
func (w *Writer) run() {
	defer close(w.done)
	unwritten := 0 // number of records in text
	for range w.wake {
		records, after, last := w.take()
		for _, r := range records {
			w.encode(r)
		}
		unwritten += len(records)
		if len(w.text) > 0 {
			n, err := w.file.Write(w.text)
			if n > 0 {
				w.text = w.text[:copy(w.text, w.text[n:])]
			}
			w.wrote(unwritten, err)
			if err == nil {
				unwritten = 0
			}
		}
		for _, f := range after {
			f()
		}
		if last {
			if err := w.file.Close(); err != nil {
				w.wrote(0, err)
			}
			return
		}
	}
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

// encode appends a line to text. A record that JSON can't represent, such as one with a NaN, becomes an error record.
func (w *Writer) encode(r Record) {
	r.Number = w.last.number + 1
	b, err := json.Marshal(r)
	if err != nil {
		w.encode(Record{T: "error", Time: time.Now(), Text: fmt.Sprintf("a record of type %s cannot be encoded: %v", r.T, err)})
		return
	}
	b = b[:len(b)-1] // the brace
	w.last = w.last.next(b)
	w.text = append(w.text, fmt.Appendf(b, sumField+"%x\"}\n", w.last.sum)...)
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

// Unwritten returns the text that the disk has rejected until Close. [AppendLines] continues the journal with it.
func (w *Writer) Unwritten() []byte {
	if !notify.Closed(w.done) { // a write still hangs
		return nil
	}
	return w.text
}

// AppendLines appends text to a file, and returns the part that the disk has rejected.
func AppendLines(path string, text []byte) (rest []byte, err error) {
	if len(text) == 0 {
		return nil, nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o666)
	if err != nil {
		return text, err
	}
	n, err := f.Write(text)
	return text[n:], errors.Join(err, f.Close())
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
