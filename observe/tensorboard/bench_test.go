package tensorboard

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

func BenchmarkHistogram(b *testing.B) {
	v := make([]float32, 1<<20)
	for i := range v {
		v[i] = float32(rand.NormFloat64())
	}
	b.SetBytes(int64(4 * len(v)))
	for b.Loop() {
		histogram("dense/kernel/histogram", v)
	}
}

// BenchmarkStep measures what the loss of a step costs: reading its line in the journal, and writing it.
func BenchmarkStep(b *testing.B) {
	dir := b.TempDir()
	j, err := journal.Open(dir)
	if err != nil {
		b.Fatal(err)
	}
	const steps = 50_000
	for i := range steps {
		loss := report.Number(1 / float64(i+1))
		j.Write(journal.Record{
			T: "step", Time: time.Now(), Kind: "update", Generation: 1, World: 3, Transition: uint64(i + 1), Step: uint64(i + 1), Hi: 2,
			Samples: 128, Millis: 11.631, Waited: 0.093, Read: 0.092, Loss: &loss, Watch: "eb51ed7016677c3f", Gradient: "505e3b2fdee0db60", Own: "220f739d59f9c5e0",
		})
	}
	if err := j.Close(); err != nil {
		b.Fatal(err)
	}
	began := cores.CPUTime()
	for b.Loop() {
		w := New(Config{Dir: dir})
		w.Line(train.Line{Ready: &train.Ready{}})
		w.Close(false)
		if w.err != nil {
			b.Fatal(w.err)
		}
		for _, run := range []string{rundir.TrainEventsName, rundir.ValidationEventsName} {
			if err := os.RemoveAll(filepath.Join(dir, run)); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.ReportMetric(float64((cores.CPUTime()-began).Nanoseconds())/float64(b.N)/steps, "cpu-ns/step")
}
