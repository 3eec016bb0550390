package train_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// clickJob writes a table of 48 row groups in two parts, and returns a job that reads it in place.
func clickJob(t *testing.T) (j *job.Job, dir string) {
	t.Helper()
	const partRows, groupRows = 600, 25
	dir = t.TempDir()
	for part := range 2 {
		file, err := parquetfile.Encode(parquetfile.ClickLog(part*partRows, (part+1)*partRows), groupRows)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, fmt.Sprintf("part-%d.parquet", part)), file, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	j, err := job.Parse("clicks.yaml", []byte(`seed: 1
data:
  csv: {path: "part-*.parquet", in_place: true, target: y, ignore: [user], missing: median, test_split: 0.05}
model: [dense: {units: 1, activation: sigmoid}]
loss: binary_crossentropy
batch: {global: 96, microbatch: 24}
shuffle: shards
shuffle_window: 1
epochs: 2
validation: {split: 0.05}
`))
	if err != nil {
		t.Fatal(err)
	}
	return j, dir
}

// One node has the table and serves its rows to the other. Both read on three threads, and evict row groups.
func TestTrainingInPlaceWithSmallCachesAndAPeerGivesTheModelOfOneProcess(t *testing.T) {
	j, dir := clickJob(t)
	sameModelWithAPeer(t, j, dir)
}

func TestWeightsAndWhereInPlaceGiveTheModelOfOneProcess(t *testing.T) {
	j, dir := clickJob(t)
	table := j.Data.(*dataset.CSV)
	table.SampleWeight, table.Where = "n", "user=u1,u2" // most microbatches are empty, and some steps
	sameModelWithAPeer(t, j, dir)
}

func sameModelWithAPeer(t *testing.T, j *job.Job, dir string) {
	samples, test, err := train.OpenData(t.Context(), j, dataset.Env{Dir: dir, CacheDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer dataset.Close(samples, test) // only read from
	task, err := train.NewTask(j, samples, test)
	if err != nil {
		t.Fatal(err)
	}
	want := run(t, train.Config{Task: task, Dir: t.TempDir(), Threads: 1})

	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute) // ends nodes that hang
	defer cancel()
	var nodes sync.WaitGroup
	start := func(name string, cfg train.Config) {
		cfg.Job, cfg.Dir, cfg.Gossip.Name = j, t.TempDir(), name
		cfg.Threads, cfg.MinNodes, cfg.NoStandby, cfg.ExpectFor = 3, 2, true, time.Hour
		cfg.Data.CacheDir, cfg.Data.KeepDir = t.TempDir(), t.TempDir()
		cfg.Data.KeepBytes = dataset.RemoteBytes(samples) / 3
		nodes.Go(func() {
			got, err := train.Run(ctx, cfg)
			if err != nil || got.StateSHA256 != want.StateSHA256 {
				t.Errorf("%s: step %d, error %v, state %s; want %s",
					name, got.Step, err, got.StateSHA256, want.StateSHA256)
				cancel()
			}
		})
	}
	addr := make(chan string, 1)
	start("host", train.Config{Data: dataset.Env{Dir: dir}, Line: func(l train.Line) {
		if l.Ready != nil {
			addr <- l.Ready.Gossip
		}
	}})
	select {
	case a := <-addr:
		start("guest", train.Config{DataFromPeers: true, Gossip: cluster.Config{Join: []string{a}}})
	case <-ctx.Done():
	}
	nodes.Wait()
}
