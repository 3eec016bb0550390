package dataset

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
)

// BenchmarkCSV decodes tables of different lengths. Time and memory for each row should be the same.
func BenchmarkCSV(b *testing.B) {
	for _, rows := range []int{200_000, 2_000_000} {
		b.Run(fmt.Sprint(rows), func(b *testing.B) {
			rng := rand.New(rand.NewPCG(1, 1))
			text := []byte("a,b,c,d,y\n")
			for range rows {
				text = fmt.Appendf(text, "%.4f,%.2f,%d,%.4f,%d\n", rng.NormFloat64(), 50+9*rng.NormFloat64(), rng.IntN(1000), rng.Float64(), rng.IntN(2))
			}
			path := filepath.Join(b.TempDir(), "a.csv")
			if err := os.WriteFile(path, text, 0o600); err != nil {
				b.Fatal(err)
			}
			b.SetBytes(int64(len(text)))
			b.ReportAllocs()
			for b.Loop() {
				spec := newCSV()
				spec.Path, spec.Target = path, "y"
				d, _, err := Open(b.Context(), spec, Env{CacheDir: b.TempDir()})
				if err != nil {
					b.Fatal(err)
				}
				if err := Close(d); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
