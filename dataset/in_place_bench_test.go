package dataset

import (
	"fmt"
	"os"
	"testing"
)

// BenchmarkLoadRowGroups decodes the click log of bench/tables/clicks.py, whose folder is named by DLNODE_CLICKS.
func BenchmarkLoadRowGroups(b *testing.B) {
	spec := newCSV()
	spec.Path, spec.Target, spec.InPlace, spec.Missing = os.Getenv("DLNODE_CLICKS"), "clicked", true, "median"
	if spec.Path == "" {
		b.Skip("DLNODE_CLICKS is not set")
	}
	spec.IDBins = 1 << 22
	for i := 1; i <= 26; i++ {
		spec.IDs = append(spec.IDs, fmt.Sprint("C", i))
	}
	for i := 1; i <= 13; i++ {
		spec.Log1p = append(spec.Log1p, fmt.Sprint("I", i))
	}
	env, rows := Env{CacheDir: b.TempDir(), KeepBytes: 1 << 40}, 0
	for b.Loop() {
		env.KeepDir = b.TempDir()
		train, test, err := Open(b.Context(), spec, env)
		must(b, err)
		must(b, inPlaceBelow(train).rows.Set.LoadAll(b.Context()))
		rows += train.Len()
		must(b, Close(train, test))
		must(b, os.RemoveAll(env.KeepDir))
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(rows), "ns/row")
}
