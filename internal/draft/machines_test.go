package draft

import (
	"bytes"
	"cmp"
	"math"
	"regexp"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/examples"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
)

func forMachines(t *testing.T, text string, w Work, machines int) *job.Job {
	t.Helper()
	return requested(t, Request{Machines: machines}, text, w)
}

func requested(t *testing.T, r Request, text string, w Work) *job.Job {
	t.Helper()
	text, err := r.forMachines(text, w)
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
	chats := func(samples int, flops, spread float64) Work {
		return Work{Samples: samples, Params: 2_400_000, FLOPs: flops, Spread: spread}
	}
	texts := func(samples int, flops float64) Work {
		return Work{Samples: samples, Params: 22_700_000, FLOPs: flops, Spread: 0.2}
	}
	prompted := Work{Samples: 1000, Params: 2_400_000, FLOPs: 30e9, PrefixFLOPs: 300e9}
	for name, c := range map[string]struct {
		more                 string
		work                 Work
		global, micro, local int
	}{
		"single chats are dealt":                  {lora, chats(16_000, 100e9, 0.6), 16, 1, 1},
		"in a short run, too":                     {lora, chats(1000, 100e9, 0.6), 16, 1, 1},
		"but not chats that share a prefix":       {lora, prompted, 16, 2, 1},
		"very short chats even out in rounds":     {lora, chats(16_000, 12e9, 0.6), 16, 2, 4},
		"more uneven ones in longer rounds":       {lora, chats(16_000, 12e9, 2), 16, 2, 7},
		"much arithmetic for few bytes is exact":  {lora, chats(16_000, 1000e9, 0), 16, 1, 0},
		"an encoder on long texts":                {whole, texts(60_000, 16e9), 64, 8, 4},
		"an encoder on short texts":               {whole, texts(60_000, 1.5e9), 64, 8, 12},
		"an encoder in a short run quantizes all": {whole, texts(2000, 16e9), 64, 8, 1},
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
		j := forMachines(t, text, Work{Samples: samples, Params: 20_000_000, FLOPs: 1e9, Spread: 0.4}, 8)
		if hasWork := global > 32; !hasWork && j.Sync != nil {
			t.Errorf("%d samples: a job with work for one machine has %+v", samples, *j.Sync)
		}
		if j.Batch.Microbatch != 32 || j.Batch.Global != global {
			t.Errorf("%d samples: got %+v, want %d in microbatches of 32", samples, j.Batch, global)
		}
	}
	larger, err := Settings{BatchSize: "64"}.Apply(set(text, global, "128"))
	if got := batchOf(larger); got != (job.Batch{Global: 256, Microbatch: 64}) {
		t.Errorf("--batch-size 64 for four machines: got %+v and the error %v", got, err)
	}
}

const chatJob = "pretrained: a/b\ndata: {chats: {path: c.jsonl}}\nloss: sparse_categorical_crossentropy\nlora: 8\n" +
	"optimizer: {adamw: {learning_rate: 0.0004}}\nbatch: {global: 8, microbatch: 2}\nepochs: 2\n"

func TestTheLinkSetsSchemeAndRoundLength(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		link           Link
		samples, local int
	}{
		{10 * Gigabit, 16_000, 0},
		{Gigabit, 16_000, 1},
		{100 * megabit, 16_000, 1},
		{megabit, 16_000, 35},
		{Gigabit, 1000, 1},
		{100 * megabit, 1000, 1},
	} {
		j := requested(t, Request{Machines: 8, Link: c.link}, chatJob, Work{Samples: c.samples, Params: 2_400_000, FLOPs: 100e9})
		if got := cmp.Or(j.Sync, &job.Sync{}).LocalSteps; got != c.local {
			t.Errorf("%d samples on %v: %d local steps, want %d", c.samples, c.link, got, c.local)
		}
	}
}

func TestAdaptersGetSmallMicrobatchesThatDivideEvenly(t *testing.T) {
	t.Parallel()
	long := set(chatJob, global, "32")
	for _, c := range []struct {
		text              string
		machines, samples int
		given             Settings
		want              job.Batch
	}{
		{long, 3, 16_000, nil, job.Batch{Global: 30, Microbatch: 2}}, // 16 microbatches would leave a remainder
		{long, 8, 16_000, nil, job.Batch{Global: 32, Microbatch: 2}},
		{long, 12, 16_000, nil, job.Batch{Global: 24, Microbatch: 2}},
		{long, 32, 16_000, nil, job.Batch{Global: 64, Microbatch: 1}},
		{chatJob, 4, 1000, nil, job.Batch{Global: 8, Microbatch: 1}},
		{chatJob, 8, 200, nil, job.Batch{Global: 8, Microbatch: 1}},
		{chatJob, 8, 1000, Settings{BatchSize: "6"}, job.Batch{Global: 6, Microbatch: 1}},
	} {
		w := Work{Samples: c.samples, FLOPs: 100e9}
		j := requested(t, Request{Machines: c.machines, Settings: c.given}, c.text, w)
		if j.Batch != c.want || j.Units() != c.want.Microbatches() {
			t.Errorf("%d machines, %d samples: %+v in %d units, want %+v", c.machines, c.samples, j.Batch, j.Units(), c.want)
		}
	}
}

func TestRoundsLowerTheRateAndNameTheMachinesThatSuit(t *testing.T) {
	t.Parallel()
	w := Work{Samples: 16_000, Params: 2_400_000, FLOPs: 100e9}
	for link, want := range map[Link]string{Gigabit: "0.0004", 10 * megabit: "0.0001"} {
		method := recipe.Method{Rate: "0.0004", RateInRounds: "0.0001", Batch: 8, Micro: 2, Command: recipe.Chat.Usage().Command}
		f := fineTuning(subject{Name: "a", Data: recipe.Data{Spec: &dataset.Chats{Path: "c.jsonl"}}}, "a/b", recipe.Plan{Method: method})
		Request{Machines: 8, Link: link}.layOut(&f, forMachines(t, chatJob, Work{}, 1), w)
		text := f.String()
		if Setting(text, LearningRate) != want || strings.Contains(text, "suits 8 or 4 or 2 equal machines, and 7 are no faster than 4") != (link < Gigabit) {
			t.Errorf("want the rate %s on %v, got\n%s", want, link, text)
		}
	}
}

func TestLinksAreReadAsPeopleWriteThem(t *testing.T) {
	t.Parallel()
	for want, texts := range map[Link]string{
		1e8:   "100mbit,100 Mbit/s,100Mbps,100M,100 Mb/s,0.1G,12.5MB/s,100 megabits",
		2.5e9: "2.5GbE,2.5gbps,2500MBit,2.5 gigabit",
		0:     ",100,fast,1GB,0G,-1G,1.2.3M,2000G,56kbit",
	} {
		for text := range strings.SplitSeq(texts, ",") {
			if got, err := ParseLink(text); got != want || (err != nil) != (want == 0) {
				t.Errorf("%q: got %v and the error %v, want %v", text, got, err, want)
			}
		}
	}
}

func TestLongRoundsCostSamplesEvenIfTheExchangeIsFree(t *testing.T) {
	t.Parallel()
	j, w := forMachines(t, chatJob, Work{}, 1), Work{Samples: 30_000, FLOPs: 100e9}
	l := Request{Machines: 8}.plan(j, w)
	// The shares of the samples that one machine needs for tiny-encoder in bench/pretrained/machines.py.
	for steps, share := range map[int]float64{10: 0.77, 25: 0.70, 70: 0.68} {
		l.localSteps = steps
		if got := newForecast(j, w, l).speedup(); math.Abs(got-8*share) > 0.3 {
			t.Errorf("%d local steps: the speedup is %.1f, want about %.1f", steps, got, 8*share)
		}
	}
}

func TestTheForecastNamesWhatLimitsTheSpeedup(t *testing.T) {
	t.Parallel()
	j := forMachines(t, chatJob, Work{}, 1)
	for _, c := range []struct {
		link        Link
		samples     int
		prefixFLOPs float64
		want        string
	}{
		{Gigabit, 30_000, 0, `about [67]\.\d from 8 machines on 1 Gbit/s`},
		{Gigabit, 200, 30_000e9, `about [2-5]\.\d .* shared prefix`},
		{megabit, 1000, 0, `no gain .* the network`},
		{Gigabit, 10, 0, `too short`},
		{Gigabit, 4, 0, `work for only [34]\)`},
	} {
		w := Work{Samples: c.samples, Params: 2_400_000, FLOPs: 100e9, PrefixFLOPs: c.prefixFLOPs}
		got := newForecast(j, w, Request{Machines: 8, Link: c.link}.plan(j, w)).String()
		if !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// floats is the work of the first job for the table of bench/tables/teacher.py.
var floats = Work{Samples: 9_850_000, Params: 170_765, FLOPs: 3 * 339_865, IsTable: true}

func tableJobWith(t *testing.T, batch job.Batch) *job.Job {
	t.Helper()
	const text = "data: synthetic\nmodel: [{dense: {units: 1}}]\nloss: mse\noptimizer: adamw\nepochs: 2\n" +
		"batch: {global: 8, microbatch: 8}\n"
	j := forMachines(t, text, Work{}, 1)
	j.Batch = batch
	return j
}

func TestATableGetsExactStepsIfTheLinkAllowsAndNeverRounds(t *testing.T) {
	t.Parallel()
	j := tableJobWith(t, job.Batch{Global: 8192, Microbatch: 512})
	for link, want := range map[Link]int{10 * Gigabit: 0, Gigabit: 1, 100 * megabit: 1} {
		if l := (Request{Machines: 8, Link: link}).plan(j, floats); l.localSteps != want || l.batch != j.Batch {
			t.Errorf("%v: got %+v, want the same batch and %d local steps", link, l, want)
		}
	}
}

// The speedups are those of a step in bench/tables/README.md.
func TestTheForecastForTablesIsWithinAQuarterOfTheMeasurements(t *testing.T) {
	t.Parallel()
	clicks := Work{Samples: 40e6, Params: 71_922, RowParams: 26.3, FLOPs: 3*143_171 + 26*lookupFLOPs, IsTable: true}
	tuned := Work{Samples: 40e6, Params: 134_913, RowParams: 44, FLOPs: 3*269_441 + 22*lookupFLOPs, IsTable: true}
	for name, c := range map[string]struct {
		work     Work
		batch    int
		speedups []float64 // quantized on 10 and 1 Gbit/s, and then exact
	}{
		"floats":       {floats, 8192, []float64{5.46, 4.86, 5.00, 2.04}},
		"clicks":       {clicks, 32768, []float64{4.94, 3.25, 3.13}},
		"tuned clicks": {tuned, 65536, []float64{4.4, 3.0, 2.7, 0.94}},
	} {
		j := tableJobWith(t, job.Batch{Global: c.batch, Microbatch: c.batch / 16})
		slow, fast := layoutOf(j, 8, Gigabit), layoutOf(j, 8, 10*Gigabit)
		layouts := []layout{fast.synced(1, 8), slow.synced(1, 8), fast, slow}
		for i, speedup := range c.speedups {
			f := newForecast(j, c.work, layouts[i])
			seconds := f.training()
			for _, o := range f.overheads {
				if strings.Contains(o.cause, "extra samples") { // they do not lengthen a step
					seconds -= o.seconds
				}
			}
			got := f.alone / seconds
			t.Logf("%s, %+v: the forecast is %.2f, and the measured speedup %.2f", name, layouts[i], got, speedup)
			if math.Abs(got-speedup) > speedup/4 {
				t.Fail()
			}
		}
	}
}

// The speedups are those of a step in "First jobs on eight machines" (docs/results.md).
func TestTheForecastIsWithinAQuarterOfTheMeasurements(t *testing.T) {
	t.Parallel()
	const smol, bert, mini = 2_442_240, 1_255_682, 332_000 // parameters of the adapters
	for name, c := range map[string]struct {
		work                 Work
		global, micro, alone int
		speedup              float64
	}{
		"long chats":      {Work{Params: smol, FLOPs: 98.7e9, Spread: 0.33, PrefixFLOPs: 14.9e9}, 32, 2, 2, 6.9},
		"a shared prompt": {Work{Params: smol, FLOPs: 23.5e9, Spread: 0.28, PrefixFLOPs: 305e9}, 32, 4, 8, 4.6},
		"short chats":     {Work{Params: smol, FLOPs: 14.6e9, Spread: 0.17, PrefixFLOPs: 6.5e9}, 64, 4, 8, 6.3},
		"a classifier":    {Work{Params: bert, FLOPs: 4.03e9, Spread: 0.23}, 64, 8, 8, 5.8},
		"retrieval":       {Work{Params: mini, FLOPs: 2.13e9, Spread: 0.45}, 256, 32, 32, 7.1},
		"entities":        {Work{Params: mini, FLOPs: 1.65e9, Spread: 0.5}, 128, 8, 8, 6.3},
	} {
		j := forMachines(t, chatJob+"precision: int8\n", Work{}, 1)
		j.Batch, c.work.Samples = job.Batch{Global: c.global, Microbatch: c.alone}, 10_000
		l := layoutOf(j, 8, Gigabit).synced(1, 0)
		l.batch.Microbatch = c.micro
		f := newForecast(j, c.work, l)
		if got := f.alone / f.training(); math.Abs(got-c.speedup) > c.speedup/4 {
			t.Errorf("%s: the forecast is %.1f, and the measured speedup %.1f", name, got, c.speedup)
		}
	}
}
