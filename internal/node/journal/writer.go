package journal

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// Writer appends records to a journal on a separate goroutine, since a network disk can be arbitrarily slow. Step records are batched; all
// others are written immediately.
type Writer struct {
	file *os.File
	wake chan struct{} // signals work to the goroutine
	done chan struct{} // closed when the goroutine has ended

	last seal   // of the last line; used by the goroutine alone, as is text
	text []byte // lines to write

	mu      sync.Mutex
	records []Record // that are not encoded yet
	spare   []Record // memory for the next ones
	after   []func() // to call when records are written
	err     error    // the first failure
	closed  bool

	closeLimit time.Duration // how long Close waits for the disk
}

const (
	maxSteps   = 200     // step records are written without Flush once more than this many are pending
	maxRecords = 100_000 // number of pending records at which the disk is considered dead
)

var errStuck = fmt.Errorf("the disk is not responding: %d lines are pending, and further lines are dropped", maxRecords)

// Open opens the journal in dir for appending, and creates it if necessary.
func Open(dir string) (*Writer, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("run directory: %w", err)
	}
	f, err := os.OpenFile(filepath.Join(dir, FileName), os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o644)
	if err != nil {
		return nil, fmt.Errorf("journal: %w", err)
	}
	last, torn, err := readTail(f)
	if err != nil {
		f.Close() // nothing was written
		return nil, fmt.Errorf("journal: %s: %w", f.Name(), err)
	}
	w := &Writer{file: f, last: last, wake: make(chan struct{}, 1), done: make(chan struct{}), closeLimit: 5 * time.Second}
	if torn {
		w.text = append(w.text, '\n')
	}
	go w.run()
	w.Write(Record{T: "open", Time: time.Now()})
	return w, nil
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

// run writes records until the Writer is closed. After a failure it writes nothing more: the next
// line's checksum would not match.
func (w *Writer) run() {
	defer close(w.done)
	for range w.wake {
		records, after, failed, last := w.take()
		for _, r := range records {
			w.encode(r)
		}
		if len(w.text) > 0 && failed == nil {
			_, err := w.file.Write(w.text)
			w.fail(err)
		}
		w.text = w.text[:0]
		for _, f := range after {
			f()
		}
		if last {
			w.fail(w.file.Close())
			return
		}
	}
}

func (w *Writer) take() (records []Record, after []func(), failed error, last bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	records, after = w.records, w.after
	clear(w.spare)
	w.records, w.spare, w.after = w.spare[:0], records, nil
	return records, after, w.err, w.closed
}

func (w *Writer) encode(r Record) {
	r.Number = w.last.number + 1
	b, err := json.Marshal(r)
	if err != nil {
		panic(fmt.Sprintf("journal: a record cannot be encoded: %v", err))
	}
	b = b[:len(b)-1] // the brace
	w.last = w.last.next(b)
	w.text = append(w.text, fmt.Appendf(b, sumField+"%x\"}\n", w.last.sum)...)
}

// Write adds a record. It never waits for the disk.
func (w *Writer) Write(r Record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.records) >= maxRecords && w.err == nil {
		w.err = errStuck
	}
	if w.err != nil || w.closed {
		return
	}
	if w.records = append(w.records, r); r.T != "step" || len(w.records) > maxSteps {
		w.signal()
	}
}

// signal wakes the goroutine up. The caller holds the lock.
func (w *Writer) signal() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

func (w *Writer) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err == nil {
		w.err = err
	}
}

// Flush starts to write all records so far. It returns the first failure so far.
func (w *Writer) Flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.signal()
	return w.err
}

// Then calls f on another goroutine once all records so far are written, or writing has failed.
func (w *Writer) Then(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.after = append(w.after, f)
	w.signal()
}

// Close writes the remaining records and returns the first failure. If the disk does not respond, it
// gives up after closeLimit.
func (w *Writer) Close() error {
	w.mu.Lock()
	w.closed = true
	w.signal()
	w.mu.Unlock()
	select {
	case <-w.done:
	case <-time.After(w.closeLimit):
		return fmt.Errorf("journal: writing the last lines of %s timed out after %s", w.file.Name(), w.closeLimit)
	}
	if w.err != nil { // the goroutine has ended
		return fmt.Errorf("journal: %w", w.err)
	}
	return nil
}
