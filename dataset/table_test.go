package dataset

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/imagefile"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// csvOf returns the spec of a table with the target y.
func csvOf(t testing.TB, table []byte) *CSV {
	spec := newCSV()
	spec.Path, spec.Target = filepath.Join(writeTree(t, map[string][]byte{"a.csv": table}), "a.csv"), "y"
	return spec
}

// table.csv and table.json were written by csv.py, beside them: NumPy computes in 80
// bits what the kind csv computes exactly, so they agree but for the last rounding.
func TestColumnsAreNormalisedAsNumPyDoes(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("testdata", "table.json"))
	if err != nil {
		t.Fatal(err)
	}
	want := map[string][][]float64{}
	if err := json.Unmarshal(text, &want); err != nil || len(want) != 2 {
		t.Fatal(len(want), err)
	}
	for how, rows := range want {
		spec := newCSV()
		spec.Path, spec.Target, spec.Normalize = filepath.Join("testdata", "table.csv"), "y", how
		spec.KeepOrder = true
		d, _ := opened(t, spec, Env{CacheDir: t.TempDir()})
		if d.Len() != len(rows) {
			t.Fatalf("%s: %d samples, want %d", how, d.Len(), len(rows))
		}
		for i, row := range rows {
			for j, v := range read(t, d, i).X {
				// 1e7 is known to 1e-9 in 64 bits, which is so much of its deviation of 1.
				if diff := math.Abs(float64(v) - row[j]); diff > 1e-7*math.Abs(row[j])+1e-8 {
					t.Errorf("%s: row %d, column %d is %v, want %v", how, i, j, v, row[j])
				}
			}
		}
	}
}

const spamCSV = "label,text,who\nham,\"Hello, you\",a\nspam,\"win\nwin \"\"now\"\"\",b\n\nham,hello hello,c\nspam,win,d\n"

// FuzzTable holds the reader of rows to: no panic, and each row reads back with as
// many fields as there are columns.
func FuzzTable(f *testing.F) {
	f.Add([]byte(spamCSV), false, true)
	f.Add([]byte("a\tb\r\n1\t2\r\n\n3\t4"), true, false)
	f.Add([]byte("a,b\n\"1\n\",2\n\"3"), false, true)
	f.Add([]byte("\xef\xbb\xbfa,b\n\xff,2\n"), false, true)
	fuzz.Run(f, func(t *testing.T, b []byte, tab, named bool) {
		spec := tableDefaults()
		spec.Path = filepath.Join(writeTree(t, map[string][]byte{"x": b}), "x")
		spec.Header, spec.OnBroken, spec.Delimiter = named, "skip", "comma"
		if tab {
			spec.Delimiter = "tab"
		}
		cache := writeTree(t, map[string][]byte{"decoded/x": nil})
		src, err := spec.source(Env{CacheDir: cache})
		if err != nil {
			t.Fatal(err)
		}
		err = src.With(t.Context(), func(tb *source.Records) error {
			return tb.Each(t.Context(), tb.Train, func(row int, fields [][]byte) error {
				if len(fields) != len(tb.Header) {
					return fmt.Errorf("row %d has %q, of columns %q", row, fields, tb.Header)
				}
				return nil
			})
		})
		if err != nil && strings.Contains(err.Error(), "of columns") {
			t.Fatal(err)
		}
	})
}

// Samples are encoded in the order of the file, as many together as fit into memory.
func TestSamplesDontDependOnTheMemory(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 5))
	table := []byte("a,b,town,y\n")
	for i := range 500 {
		a := fmt.Sprintf("%.3f", 20*rng.Float64())
		if i%50 == 7 {
			a = "broken"
		}
		table = fmt.Appendf(table, "%s,%d,%s,%d\n", a, rng.IntN(100), []string{"Ulm", "Bonn", "Köln"}[rng.IntN(3)], rng.IntN(3))
	}
	spec := csvOf(t, table)
	spec.OnBroken, spec.TestSplit = "skip", 0.3
	var want [2][32]byte
	for _, together := range []int{0, 100, 2000} {
		train, test := opened(t, spec, Env{CacheDir: t.TempDir(), Target: "class", bufferBytes: together})
		got := [2][32]byte{train.Fingerprint(), test.Fingerprint()}
		if together == 0 {
			want = got
		} else if got != want {
			t.Errorf("with %d bytes of samples in memory, the fingerprints are %x, want %x", together, got, want)
		}
		if n := train.Len() + test.Len(); n != 490 || len(Skipped(train)) != 10 {
			t.Errorf("%d samples and %d skipped rows, want 490 and 10", n, len(Skipped(train)))
		}
	}
}

// The labels of a part are read in blocks, and those of a large part are counted by the rest.
func TestClassesOfPartsAreCounted(t *testing.T) {
	text := []byte("x,y\n")
	for i := range 900 {
		text = fmt.Appendf(text, "%d,%c\n", i*i%97, 'a'+i%7%3)
	}
	all, _ := opened(t, csvOf(t, text), Env{CacheDir: t.TempDir()})
	for _, part := range [][2]int{{0, 900}, {0, 1}, {100, 300}, {5, 890}, {899, 900}} {
		d := Slice(all, part[0], part[1])
		want := make([]int, 3)
		x, y := make([]float32, 1), make([]float32, 1)
		for i := range d.Len() {
			if _, err := d.Read(i, x, y); err != nil {
				t.Fatal(err)
			}
			want[int(y[0])]++
		}
		for _, d := range []Dataset{d, OneHot(d)} {
			if got, err := ClassCounts(d); err != nil || !slices.Equal(got, want) {
				t.Errorf("samples %v: %v, %v; want %v", part, got, err, want)
			}
		}
	}
}

func TestATableMayBringItsValidationSet(t *testing.T) {
	if !MayHoldOut(newCSV()) || !MayHoldOut(newTextCSV()) {
		t.Error("a job cannot monitor the validation files of a table")
	}
}

func TestRowsReportEveryInvalidRowWithItsLine(t *testing.T) {
	const valid, invalid = 600, 10_500
	text := "a,b\n" + strings.Repeat("1,2\n", valid) + strings.Repeat("1\n", invalid) + "3,4\n"
	rows, err := (&Table{Delimiter: "auto", Header: true}).Rows(t.Context(), strings.NewReader(text), numerics.Newest)
	if err != nil {
		t.Fatal(err)
	}
	for want := 2; want <= valid+invalid+2; want++ {
		_, line, err := rows.Next()
		if broken := want > valid+1 && want <= valid+invalid+1; line != want || errors.As(err, new(*brokenRow)) != broken {
			t.Fatalf("line %d, want %d: %v", line, want, err)
		}
	}
	if _, _, err := rows.Next(); err != io.EOF || rows.Close() != nil {
		t.Errorf("after the last row: %v", err)
	}
}

// BenchmarkCSV decodes tables of different lengths. Time and memory for each row should be the same.
func BenchmarkCSV(b *testing.B) {
	for _, rows := range []int{200_000, 2_000_000} {
		b.Run(fmt.Sprint(rows), func(b *testing.B) {
			rng := rand.New(rand.NewPCG(1, 1))
			text := []byte("a,b,c,d,y\n")
			for range rows {
				text = fmt.Appendf(text, "%.4f,%.2f,%d,%.4f,%d\n", rng.NormFloat64(), 50+9*rng.NormFloat64(), rng.IntN(1000), rng.Float64(), rng.IntN(2))
			}
			spec := csvOf(b, text)
			b.SetBytes(int64(len(text)))
			b.ReportAllocs()
			for b.Loop() {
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

// The digest of an unreadable image is part of cache keys, so it must not follow the wording of the errors.
func TestDigestsOfUnreadableImagesAreStable(t *testing.T) {
	dir := t.TempDir()
	for field, hashed := range map[string]string{
		"":                   "the value is missing in a column of pictures",
		"https://host/1.png": "it is a web address (want the name of a file: download the pictures first)",
		dir:                  "it is a directory (want a picture file)",
	} {
		if imagefile.Digest(dir, []byte(field)) != sha256.Sum256([]byte(hashed)) {
			t.Errorf("the digest for %q is not that of %q", field, hashed)
		}
	}
}

func TestACutMovesToTheNearestStartOfAGroup(t *testing.T) {
	var g split.Groups // 0-3, 4, 5-10
	for _, i := range []int{1, 2, 3, 6, 7, 8, 9, 10} {
		g.Join(i)
	}
	for at, want := range []int{0, 4, 4, 4, 4, 5, 5, 5, 5, 5, 5, 11} {
		if got := g.Cut(at, 11); got != want {
			t.Errorf("Cut(%d) = %d, want %d", at, got, want)
		}
	}
	if got := g.Cut(2, 4); got != 4 {
		t.Errorf("a single group of 4 samples is cut at %d", got)
	}
}
