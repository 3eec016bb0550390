package parts

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/data/decoded"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// The files lose their names after the first pass, so opening one again would load its row group again.
func TestSmallBatchesOpenEachFileOnce(t *testing.T) {
	t.Parallel()
	if !files.RemovesOpenFiles {
		t.Skip("this system keeps no files open")
	}
	const seed, batchSamples = 1, 8
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	c := logConfig(t)
	store := holdRequests(c.Table)
	close(store.open)
	s, _ := newSet(t, c)
	s.cache.stopRefreshing() // it closes the files from time to time
	must(t, s.LoadAll(t.Context()))
	batch := s.Train.all().NewBatch()
	readEpoch := func() {
		for samples := range slices.Chunk(random.Perm(s.Train.Len()-s.Train.HeldOut), batchSamples) {
			_, err := batch.Load(t.Context(), samples)
			must(t, err)
			for _, i := range samples {
				must(t, checkSampleIn(t.Context(), batch, s.Train, i))
			}
		}
	}
	readEpoch()

	for group := range s.groups {
		must(t, os.Remove(filepath.Join(s.cache.dir, s.fileOf(group, false))))
	}
	before := store.requests.Load()
	readEpoch()
	if n := store.requests.Load() - before; n > 0 {
		t.Errorf("%d of %d files were opened again", n, len(s.groups))
	}
}

func TestTheSizeOfASetIsThatOfItsFiles(t *testing.T) {
	t.Parallel()
	s, _ := newSet(t, logConfig(t))
	must(t, s.LoadAll(t.Context()))
	entries, err := os.ReadDir(s.cache.dir)
	must(t, err)
	var size int64
	for _, e := range entries {
		info, err := e.Info()
		must(t, err)
		if decoded.IsRowFile(e.Name()) {
			size += info.Size()
		}
	}
	if s.Bytes() != size {
		t.Errorf("the set has %d bytes, and its files %d", s.Bytes(), size)
	}
}
