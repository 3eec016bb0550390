package observe

import (
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/train"
)

// writeSteps writes a journal of n steps.
func writeSteps(b *testing.B, dir string, n int) {
	w, err := journal.Open(dir)
	if err != nil {
		b.Fatal(err)
	}
	w.Write(journal.Record{T: "start", Time: begin, Text: "01"})
	loss := train.Number(0.15934755998763908)
	for i := 1; i <= n; i++ {
		w.Write(journal.Record{
			T: "step", Time: begin.Add(time.Duration(i) * 5 * time.Millisecond), Kind: "update", Generation: 1, World: 3, Transition: uint64(i), Step: uint64(i),
			Hi: 2, Samples: 128, Millis: 4.931, Waited: 0.086, Read: 0.083, Loss: &loss,
			Watch: "d97e3995e1cb0042", Gradient: "000bfc2073da53a2", Own: "000093596465829f",
		})
		if i%10_000 == 0 { // the writer drops lines if too many wait for the disk
			written := make(chan struct{})
			w.Then(func() { close(written) })
			<-written
		}
	}
	if err := w.Close(); err != nil {
		b.Fatal(err)
	}
}

func BenchmarkOpenMillionLines(b *testing.B) {
	dir := b.TempDir()
	writeSteps(b, dir, 1_000_000)
	b.ReportAllocs()
	for b.Loop() {
		h, err := Open(dir)
		if err != nil || h.steps.last != 1_000_000 {
			b.Fatal(err)
		}
	}
}

// A run in progress is polled twice a second. Each time, this one has 100 more steps.
func BenchmarkPoll(b *testing.B) {
	dir := b.TempDir()
	writeSteps(b, dir, 100_000)
	h, err := Open(dir)
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		b.StopTimer()
		writeSteps(b, dir, 100)
		b.StartTimer()
		if _, err := h.Poll(); err != nil {
			b.Fatal(err)
		}
	}
}
