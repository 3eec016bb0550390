package agent

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/dlnode/dlnode/internal/data/decoded"
	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testdir"
)

func TestUnusedRowsGiveWayToACheckpoint(t *testing.T) {
	t.Parallel()
	if !disk.IsFull(syscall.ENOSPC) {
		t.Skip("this system has other errors for a full disk")
	}
	f := newCluster(t, smallTask(t))
	c := f.config("a", "", 1)
	c.Decoded = decoded.Dir(t.TempDir())
	old := filepath.Join(c.Decoded, "parts-"+strings.Repeat("0", 24))
	if err := os.MkdirAll(old, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{decoded.SourcesName, "a.rows"} {
		if err := os.WriteFile(filepath.Join(old, name), []byte("{}"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c.fs = testdir.CrowdedBy(filepath.Join(old, "a.rows"))
	if r := must(Run(t.Context(), c))(t); !r.Finished || r.Checkpoint == "" {
		t.Errorf("finished: %v, with the checkpoint %q", r.Finished, r.Checkpoint)
	}
}

func TestANodeKnowsHowManyShardsOfPackedDataItsCacheHolds(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	table := newPackedTable(t, 20_000)
	uncached := func(cache int64) int { return (&agent{task: table.served(new(downloads), cache)}).uncachedUnits() }
	if all, half := uncached(2*table.bytes), uncached(table.bytes/2); all != 0 || half < 4 || half > 6 {
		t.Errorf("of 8 shards, a large cache lacks room for %d, and one for half of the table for %d", all, half)
	}
}
