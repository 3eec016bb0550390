package dataset

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/realdata"
)

// realFile returns a file of real data for a long test.
func realFile(t testing.TB, name string) string {
	t.Helper()
	longtest.Only(t)
	return realdata.Path(t, name)
}

// counts returns how many samples each class has.
func counts(t testing.TB, d Dataset) []int {
	t.Helper()
	n, err := ClassCounts(d)
	must(t, err)
	return n
}

// opened opens a spec until the test ends.
func opened(t testing.TB, spec Spec, env Env) (train, test Dataset) {
	t.Helper()
	train, test, err := Open(t.Context(), spec, env)
	must(t, err)
	t.Cleanup(func() { must(t, Close(train, test)) })
	return train, test
}

// The digests are those of Keras' rows, by testdata/imdb.py. Newer runs also normalise Unicode, which Keras does not.
func TestIMDbHasTheRowsOfKeras(t *testing.T) {
	spec := newIMDb()
	spec.Path = realFile(t, "aclImdb_v1_labelled.tar.gz")
	train, test := opened(t, spec, Env{CacheDir: t.TempDir(), Numerics: numerics.V2})
	for _, c := range []struct {
		d     Dataset
		first uint64
		want  string
	}{
		{train, 0, "c79b109662402bf280a0672c58dd4d9faf4c9336b12bcc316a83bb74831d1a26"},
		{test, 25_000, "2727520b33d7e9283728d3abf965e173ce81777bd0bcdc5efba71943a4fd18a0"},
	} {
		if n := counts(t, c.d); c.d.Len() != 25_000 || n[0] != 12_500 || n[1] != 12_500 {
			t.Errorf("%d samples, %v of the classes", c.d.Len(), n)
		}
		if got := rowsByID(t, c.d, c.first); got != c.want {
			t.Errorf("rows from id %d on are %s, want %s", c.first, got, c.want)
		}
	}
	words := train.Info().Preprocess.Text.Words
	if got := strings.Join(words[:8], " "); got != "the and a of to is br in" || len(words) != 9999 {
		t.Errorf("%d words, the first are %q", len(words), got)
	}
}

// rowsByID hashes the rows as int32 in the order of ids, first upwards.
func rowsByID(t testing.TB, d Dataset, first uint64) string {
	t.Helper()
	place := make([]int, d.Len())
	for i := range place {
		place[d.ID(i)-first] = i
	}
	h := sha256.New()
	var row []byte
	for _, i := range place {
		row = row[:0]
		for _, v := range read(t, d, i).X {
			row = binary.LittleEndian.AppendUint32(row, uint32(v))
		}
		h.Write(row)
	}
	return hex.EncodeToString(h.Sum(nil))
}

func TestPhotosAreReadFromTheirArchive(t *testing.T) {
	spec := &CatsVsDogs{newImageFolder(150, 150)}
	spec.Path = realFile(t, "dogs-vs-cats-2000.tar")
	train, test := opened(t, spec, Env{CacheDir: t.TempDir()})
	if n := counts(t, train); train.Len() != 2000 || n[0] != 1000 || test != nil {
		t.Errorf("%d samples, %v of the classes", train.Len(), n)
	}
	// All bits, whatever decodes them: a change of this is a change of decoderVersion.
	const want = "2c438a744c891cdddfef277e26845bbd71d373f9b67edfc90be70eddde804ca9"
	if got := hexOf(train.Fingerprint()); got != want {
		t.Errorf("the photos are %s, want %s", got, want)
	}
}
