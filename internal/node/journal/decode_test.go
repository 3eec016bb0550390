package journal

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train/report"
)

func TestStepsAreDecodedAsByPackageJSON(t *testing.T) {
	t.Parallel()
	hex := rapid.StringMatching("([0-9a-f]{16})?")
	figure := rapid.Float64Min(0)
	rapid.Check(t, func(t *rapid.T) {
		loss := report.Number(rapid.Float64().Draw(t, "loss"))
		want := Record{
			T: "step", Time: time.Unix(rapid.Int64Range(0, 1<<33).Draw(t, "time"), rapid.Int64Range(0, 1e9-1).Draw(t, "ns")).UTC(),
			Kind: rapid.SampledFrom([]string{"update", "evaluate", "finish"}).Draw(t, "kind"), World: rapid.Int().Draw(t, "world"),
			Generation: rapid.Uint64().Draw(t, "generation"), Transition: rapid.Uint64().Draw(t, "transition"), Step: rapid.Uint64().Draw(t, "step"),
			Lo: rapid.Int().Draw(t, "lo"), Hi: rapid.Int().Draw(t, "hi"), Samples: rapid.Uint64().Draw(t, "samples"),
			Repeat: rapid.IntRange(0, 3).Draw(t, "repeat"), Nonfinite: rapid.IntRange(0, 1).Draw(t, "nonfinite"),
			Millis: figure.Draw(t, "ms"), Waited: figure.Draw(t, "data_ms"), Read: figure.Draw(t, "read_ms"), Loss: &loss,
			Watch: hex.Draw(t, "watch"), Gradient: hex.Draw(t, "gradient"), Own: hex.Draw(t, "own"), Number: 7, Sum: "00",
		}
		line, err := json.Marshal(want)
		if err != nil {
			t.Fatal(err)
		}
		var got Record
		if fast := decodeStep(line, &got); fast != (want.Nonfinite == 0) {
			t.Errorf("%s: decodeStep returns %v", line, fast)
		}
		if err := decode(line, &got); err != nil || !cmp.Equal(want, got) {
			t.Errorf("%s: %v\n%s", line, err, cmp.Diff(want, got))
		}
	})
}

func BenchmarkTail(b *testing.B) {
	dir := b.TempDir()
	w, err := Open(dir)
	if err != nil {
		b.Fatal(err)
	}
	loss := report.Number(0.15934755998763908)
	for i := range b.N {
		w.Write(Record{
			T: "step", Time: time.Unix(1e9, int64(i)), Kind: "update", Generation: 1, World: 3, Transition: uint64(i), Step: uint64(i), Hi: 2,
			Samples: 128, Millis: 4.931, Waited: 0.086, Read: 0.083, Loss: &loss, Watch: "d97e3995e1cb0042", Gradient: "000bfc2073da53a2", Own: "000093596465829f",
		})
		if i%10_000 == 0 {
			written := make(chan struct{})
			w.Then(func() { close(written) })
			<-written
		}
	}
	if err := w.Close(); err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	b.ResetTimer()
	n := 0
	if err := NewTail(dir + "/" + rundir.JournalName).Next(func(*Record) { n++ }); err != nil || n != b.N+1 {
		b.Fatal(n, err)
	}
}
