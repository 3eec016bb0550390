package source

import (
	"io"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// FuzzAccount takes any lines for the names in a folder or a bucket, whose files all have one content. An inventory has
// only parts that were listed, each once.
func FuzzAccount(f *testing.F) {
	f.Add("train-00000-of-00003.csv\ntrain-00002-of-00003.csv.gz\ntest-00000-of-00001.csv\nREADME.md", "x,y\n1,a\n")
	f.Add("day=1/city=a%20b/part-0.parquet\nday=2/city=c/000000_0\n_SUCCESS", "PAR1")
	f.Add("a.parquet\n_delta_log/00000000000000000000.json", `{"add": {"path": "a.parquet", "size": 41}}`)
	f.Add(".hoodie/1.commit\nx_0-1-2_1.parquet\ndata-00000-of-00001.arrow\nstate.json", `{"_data_files": []}`)
	f.Add("a.csv\nb.csv\n_spark_metadata/0", streamBatch("a.csv"))
	f.Add("a-tid-1-.csv\nb.csv\n_committed_1\nmanifest", `{"added": ["s3://t/b.csv"], "removed": ["a"]}`)
	f.Add("rows.csv", "version https://git-lfs.github.com/spec/v1\n")
	fuzz.Run(f, func(t *testing.T, listed, content string) {
		names := slices.Compact(slices.Sorted(strings.SplitSeq(listed, "\n")))
		names = slices.DeleteFunc(names, func(name string) bool { return !fs.ValidPath(name) || name == "." })
		l := Listing{Open: func(string) (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(content)), nil }}
		for _, name := range names {
			l.Entries = append(l.Entries, Entry{name, int64(len(content))})
		}
		inventory, err := Account(t.Context(), l)
		if err != nil {
			return
		}
		for _, part := range inventory.Parts {
			i := slices.Index(names, part.Name)
			if i < 0 {
				t.Fatalf("the part %q is not listed, or is there twice", part.Name)
			}
			names = slices.Delete(names, i, i+1)
		}
	})
}
