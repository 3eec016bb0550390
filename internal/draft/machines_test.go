package draft

import (
	"bytes"
	"testing"

	"github.com/dlnode/dlnode/examples"
	"github.com/dlnode/dlnode/job"
)

func forMachines(t *testing.T, text string, w Work, machines int) *job.Job {
	t.Helper()
	text, err := ForMachines(text, w, machines)
	if err != nil {
		t.Fatal(err)
	}
	j, err := job.Parse("job.yaml", []byte(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return j
}

func TestBatchAndSyncSuitTheMachinesAndTheData(t *testing.T) {
	t.Parallel()
	const base = "data: synthetic\nmodel: [{dense: {units: 4, activation: softmax}}]\nloss: sparse_categorical_crossentropy\n" +
		"batch: {global: 128, microbatch: 32}\n"
	const adam = "optimizer: adam\nepochs: 10\n"
	for name, c := range map[string]struct {
		more                 string
		samples, machines    int
		global, micro, local int
	}{
		"the batch is shared":           {adam, 60_000, 2, 128, 32, localSteps},
		"the nearest equal shares":      {adam, 60_000, 3, 96, 32, localSteps},
		"the batch grows":               {adam, 60_000, 8, 256, 32, localSteps},
		"few samples keep their steps":  {adam, 1000, 8, 128, 16, 1},
		"more machines than samples":    {adam, 5, 200, 5, 1, 1},
		"an unknown number of samples":  {adam, 0, 8, 256, 32, 1},
		"epochs of a fixed length":      {adam + "steps_per_epoch: 100\n", 0, 8, 256, 32, localSteps},
		"a run that may stop early":     {adam + "validation: {split: 0.8}\nearly_stopping: {patience: 1}\n", 60_000, 8, 256, 32, 1},
		"an optimizer without rounds":   {"optimizer: sgd\nepochs: 10\n", 60_000, 8, 256, 32, 1},
		"a sync section to be replaced": {adam + "# for two\nsync:\n  virtual_workers: 2\n", 60_000, 8, 256, 32, localSteps},
	} {
		j := forMachines(t, base+c.more, Work{Samples: c.samples}, c.machines)
		batch, sync := job.Batch{Global: c.global, Microbatch: c.micro}, job.Sync{VirtualWorkers: min(c.machines, c.global), LocalSteps: c.local}
		if j.Batch != batch || *j.Sync != sync {
			t.Errorf("%s: %+v and %+v, want %+v and %+v", name, j.Batch, *j.Sync, batch, sync)
		}
	}
}

func TestSyncFollowsArithmeticBytesAndUnevenLengths(t *testing.T) {
	t.Parallel()
	const base = "pretrained: model\ndata: {chats: {path: chats.jsonl}}\nloss: sparse_categorical_crossentropy\noptimizer: adamw\nepochs: 2\n"
	const lora, whole = "lora: {rank: 8}\nbatch: {global: 8, microbatch: 2}\n", "batch: {global: 16, microbatch: 8}\n"
	for name, c := range map[string]struct {
		more                 string
		work                 Work
		global, micro, local int
	}{
		"uneven chats even out in long rounds":    {lora, Work{16_000, 2_400_000, 100e9, 0.6, false}, 16, 2, 20},
		"but not in very long ones":               {lora, Work{16_000, 2_400_000, 100e9, 2, false}, 16, 2, localSteps},
		"a short run balances single chats":       {lora, Work{1000, 2_400_000, 100e9, 0.6, false}, 16, 1, 0},
		"but not chats that share a prefix":       {lora, Work{1000, 2_400_000, 100e9, 0.6, true}, 16, 2, 0},
		"even windows need only short rounds":     {lora, Work{16_000, 2_400_000, 140e9, 0, false}, 16, 2, fewestLocalSteps},
		"much arithmetic for few bytes is exact":  {lora, Work{16_000, 2_400_000, 1000e9, 0, false}, 16, 2, 0},
		"an encoder on long texts":                {whole, Work{60_000, 22_700_000, 16e9, 0.2, false}, 64, 8, 10},
		"an encoder on short texts":               {whole, Work{60_000, 22_700_000, 1.5e9, 0.2, false}, 64, 8, localSteps},
		"an encoder in a short run quantizes all": {whole, Work{2000, 22_700_000, 16e9, 0.2, false}, 64, 8, 1},
	} {
		j, local := forMachines(t, base+c.more, c.work, 8), 0
		if j.Sync != nil {
			local = j.Sync.LocalSteps
		}
		if want := (job.Batch{Global: c.global, Microbatch: c.micro}); j.Batch != want || local != c.local {
			t.Errorf("%s: %+v and %d local steps, want %+v and %d", name, j.Batch, local, want, c.local)
		}
	}
}

func TestExamplesChangeInNothingButBatchAndSync(t *testing.T) {
	t.Parallel()
	for _, e := range examples.All() {
		was := forMachines(t, string(e.Text), Work{}, 1)
		for _, machines := range []int{2, 7, MaxMachines} {
			j := forMachines(t, string(e.Text), Work{}, machines)
			if j.Sync == nil || j.Sync.VirtualWorkers != machines {
				t.Fatalf("%s for %d machines: sync is %+v", e.Name, machines, j.Sync)
			}
			j.Batch, j.Sync = was.Batch, was.Sync
			if !bytes.Equal(j.Canonical(), was.Canonical()) {
				t.Errorf("%s for %d machines: %v", e.Name, machines, job.Diff(was.Canonical(), j.Canonical()))
			}
		}
	}
}

func TestMachinesTakeNoNegativesAway(t *testing.T) {
	t.Parallel()
	const text = "pretrained: a/b\ndata: {pairs: {path: p.csv}}\nloss: multiple_negatives_ranking\noptimizer: adamw\nbatch: {global: 32, microbatch: 32}\nepochs: 2\n"
	for samples, global := range map[int]int{100: 32, 2000: 96, 1e6: 256} {
		j := forMachines(t, text, Work{Samples: samples, Params: 1000, FLOPs: 1e9, Spread: 0.4}, 8)
		if j.Batch.Microbatch != 32 || j.Batch.Global != global {
			t.Errorf("%d samples: got %+v, want %d in microbatches of 32", samples, j.Batch, global)
		}
	}
	larger, err := Settings{BatchSize: "64"}.Apply(set(text, global, "128"))
	if got := batchOf(larger); got != (job.Batch{Global: 256, Microbatch: 64}) {
		t.Errorf("--batch-size 64 for four machines: got %+v and the error %v", got, err)
	}
}
