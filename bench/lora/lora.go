// Package lora fine-tunes a published language model with LoRA adapters, in dlnode and in transformers with PEFT, and compares losses,
// speed and memory. The programs take turns, each in a new process.
package lora

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/bench/internal/table"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

//go:embed peer.py
var peer string

// Command compares fine-tuning. Both trainers start from the adapters that dlnode initializes and exports, and get the same batches. PyTorch
// pads a batch to its longest chat, as its usual collator does.
var Command = harness.Command[Result]{
	Name: "lora", Summary: "LoRA on a language model beside transformers with PEFT: losses, speed and memory",
	Flags: func(flags *flag.FlagSet) harness.Measure[Result] {
		t := &trainer{}
		t.dlnode.Flag(flags)
		flags.StringVar(&t.model, "model", "HuggingFaceTB/SmolLM2-135M-Instruct", "`name` of the model on the hub, or its directory")
		harness.Count(flags, &t.rounds, "rounds", 1, "`number` of turns of each program")
		harness.Count(flags, &t.threads, "threads", 2, "`number` of threads")
		flags.StringVar(&t.python, "python", "python3", "`interpreter` with torch, transformers and peft")
		flags.IntVar(&t.steps, "steps", 50, "number of steps, at least 3; the first two are not timed")
		flags.IntVar(&t.microbatch, "microbatch", 2, "dlnode's microbatch size")
		flags.BoolVar(&t.recompute, "gradient-checkpointing", false, "recompute activations in both programs")
		flags.BoolVar(&t.onlyJob, "job-only", false, "only write job.yaml and its chats into the directory of -keep, for the command cluster")
		return t.compare
	},
}

// warmup is the number of steps that are not timed. In them, PyTorch allocates memory, and dlnode finds the ranges of the gradients.
const warmup = 2

// Result is the result of Command. Each field has dlnode's figures, and then those of transformers.
type Result struct {
	Speeds [2][]float64 // tokens per second, in each round
	Peaks  [2][]float64 // resident memory in MB, in each round
	Losses [2][]float64 // of each step
}

// Tables returns a column for each trainer.
func (r Result) Tables() []*table.Table {
	ours, theirs := r.Losses[0], r.Losses[1]
	if len(theirs) == 0 {
		return nil
	}
	t := table.New("", "dlnode", "transformers with PEFT", "ratio")
	medians := func(title string, both [2][]float64) {
		a, b := rig.Median(both[0]), rig.Median(both[1])
		t.Add(title, fmt.Sprintf("%.4g", a), fmt.Sprintf("%.4g", b), table.Fixed(a/b, 2))
	}
	medians("tokens per second", r.Speeds)
	medians("peak memory, MB", r.Peaks)
	t.Add("first loss", table.Fixed(ours[0], 5), table.Fixed(theirs[0], 5))
	t.Add("last loss", table.Fixed(ours[len(ours)-1], 5), table.Fixed(theirs[len(ours)-1], 5))
	difference := 0.0
	for s := range ours {
		difference = max(difference, math.Abs(ours[s]-theirs[s]))
	}
	t.Below = fmt.Sprintf("The losses of the two programs differ by at most %.1e in any step.", difference)
	return []*table.Table{t}
}

// trainer holds the flags of Command.
type trainer struct {
	*harness.Env
	dlnode             harness.Program
	python, model      string
	rounds, threads    int
	steps, microbatch  int
	recompute, onlyJob bool
}

// turn is what one program did in one round.
type turn struct {
	Losses  []float64
	Seconds []float64 // of each step
	peak    int64     // resident bytes
}

func (t *trainer) compare(ctx context.Context, env *harness.Env) (r Result, err error) {
	if t.Env = env; t.steps <= warmup {
		return r, errors.New("-steps must be at least 3")
	}
	if err := t.writeJobs(); err != nil || t.onlyJob {
		return r, err
	}
	tokens, err := t.writeStart(ctx)
	if err != nil {
		return r, err
	}
	trainOurs := func(ctx context.Context) (turn, error) { return t.trainOurs(ctx, "job.yaml") }
	for range t.rounds {
		for i, train := range []func(context.Context) (turn, error){trainOurs, t.trainPeer} {
			got, err := train(ctx)
			if err != nil {
				return r, err
			}
			if len(got.Losses) != t.steps {
				return r, fmt.Errorf("got the losses of %d steps, want %d", len(got.Losses), t.steps)
			}
			seconds := 0.0
			for _, s := range got.Seconds[warmup:] {
				seconds += s
			}
			r.Losses[i], r.Speeds[i], r.Peaks[i] = got.Losses, append(r.Speeds[i], float64(tokens)/seconds), append(r.Peaks[i], float64(got.peak)/1e6)
		}
	}
	return r, nil
}

// writeStart writes what the peer starts from: the initial adapters and the batches. It returns the number of tokens in the timed steps.
func (t *trainer) writeStart(ctx context.Context) (tokens int, err error) {
	if err := t.dlnode.Build(ctx, "dlnode"); err != nil {
		return 0, err
	}
	if _, err := t.trainOurs(ctx, "start.yaml"); err != nil {
		return 0, err
	}
	if _, err := t.run(ctx, t.dlnode.Command("export", t.Path("run"), t.Path("adapter"), "--adapter"), nil); err != nil {
		return 0, err
	}
	batches, err := t.batches(ctx)
	if err != nil {
		return 0, err
	}
	for _, s := range slices.Concat(batches[warmup:]...) {
		tokens += len(s.X)
	}
	text, err := json.Marshal(batches)
	if err != nil {
		return 0, err
	}
	return tokens, t.Write("batches.json", "%s", text)
}

// trainOurs runs a job from the start, and reads its journal.
func (t *trainer) trainOurs(ctx context.Context, job string) (r turn, err error) {
	dir := t.Path("run")
	if err := os.RemoveAll(dir); err != nil {
		return r, err
	}
	p, err := t.run(ctx, t.dlnode.Command("run", t.Path(job), "--dir", dir, "--threads", strconv.Itoa(t.threads)), nil)
	if err != nil {
		return r, err
	}
	timeline, err := journal.ReadTimeline(dir)
	if err != nil {
		return r, err
	}
	var last time.Time
	for _, record := range timeline.Records {
		if record.T == "step" && record.Loss != nil && int(record.Step) > len(r.Losses) {
			r.Losses, r.Seconds = append(r.Losses, float64(*record.Loss)), append(r.Seconds, record.Time.Sub(last).Seconds())
			last = record.Time
		}
	}
	r.peak = p.PeakRSS()
	return r, nil
}

func (t *trainer) trainPeer(ctx context.Context) (r turn, err error) {
	p, err := t.run(ctx, harness.Python(t.python, "peer.py", peer, t.model, t.Dir, fmt.Sprint(learningRate), strconv.FormatBool(t.recompute)), &r)
	if err == nil {
		r.peak = p.PeakRSS()
	}
	return r, err
}

// run is Env.Run for a program that is limited to the chosen number of threads.
func (t *trainer) run(ctx context.Context, c rig.Command, result any) (*rig.Process, error) {
	c.Env = []string{fmt.Sprint("GOMAXPROCS=", t.threads), fmt.Sprint("OMP_NUM_THREADS=", t.threads), fmt.Sprint("MKL_NUM_THREADS=", t.threads)}
	return t.Run(ctx, c, result)
}
