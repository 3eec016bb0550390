package journal

import (
	"bytes"
	"errors"
	"math"
	"sync/atomic"
	"syscall"
	"testing"
)

// smallDisk is a file that takes at most limit bytes.
type smallDisk struct {
	bytes.Buffer
	limit atomic.Int64
}

func (d *smallDisk) Write(b []byte) (int, error) {
	n, _ := d.Buffer.Write(b[:min(len(b), int(d.limit.Load())-d.Len())])
	if n < len(b) {
		return n, syscall.ENOSPC
	}
	return n, nil
}

func (d *smallDisk) ReadAt(b []byte, off int64) (int, error) {
	return bytes.NewReader(d.Bytes()).ReadAt(b, off)
}
func (d *smallDisk) size() (int64, error) { return int64(d.Len()), nil }
func (*smallDisk) Close() error           { return nil }

// startOn starts a Writer that always opens the same file.
func startOn(t *testing.T, f file) *Writer {
	w, err := start("journal", func() (file, error) { return f, nil })
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// flushed returns the error of Flush after the Writer has tried to write all records.
func flushed(w *Writer) error {
	tried := make(chan struct{})
	w.Then(func() { close(tried) })
	<-tried
	return w.Flush()
}

func TestAFullDiskLeavesNoTraceOnceThereIsSpace(t *testing.T) {
	for limit := int64(0); limit < 400; limit += 7 { // within and between lines
		d := &smallDisk{}
		d.limit.Store(limit)
		w := startOn(t, d)
		for step := range uint64(10) {
			w.Write(Record{T: "step", Step: step + 1})
		}
		full := flushed(w)
		w.Write(Record{T: "epoch", Millis: math.NaN()})
		d.limit.Store(1 << 20)
		if err := errors.Join(flushed(w), w.Close()); err != nil || !errors.Is(full, syscall.ENOSPC) {
			t.Fatalf("limit %d: %v while the disk is full, then %v", limit, full, err)
		}
		f, err := read("journal", d)
		if err != nil || len(f.Records) != 12 || len(f.Flaws)+len(f.Torn) > 0 || f.Records[10].Step != 10 || f.Records[11].T != "error" {
			t.Fatalf("limit %d: %+v, %v", limit, f, err)
		}
	}
}

func TestStepsAreDroppedFirstWhileTheDiskStaysFull(t *testing.T) {
	d := &smallDisk{}
	w := startOn(t, d)
	w.mu.Lock()
	w.pending += maxRecords
	w.mu.Unlock()
	w.Write(Record{T: "step"})
	w.Write(Record{T: "epoch"})
	d.limit.Store(1 << 20)
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if f, err := read("journal", d); err != nil || len(f.Records) != 2 || f.Records[1].T != "epoch" || len(f.Flaws) > 0 {
		t.Errorf("%+v, %v", f, err)
	}
}
