// Package lora fine-tunes a published language model with LoRA adapters, in dlnode and in transformers with PEFT, and compares losses,
// speed and memory. The programs take turns, each in a new process.
//
// The adapters have rank 8, and are on all attention projections. A batch has eight chats.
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
		harness.BFloat16Flag(flags, &t.bfloat16)
		return t.compare
	},
}

// warmup is the number of steps that are not timed. In them, PyTorch allocates memory, and dlnode finds the ranges of the gradients.
const warmup = 2

// Result is the result of Command. dlnode in float32 is the first side.
type Result []*Side

// Side is a program with a precision.
type Side struct {
	Name   string
	Peer   bool
	Speeds []float64 // tokens per second, in each round
	Peaks  []float64 // resident memory in MB, in each round
	Losses []float64 // of each step

	train func(context.Context) (turn, error)
}

// Tables returns a row for each side.
func (r Result) Tables() []*table.Table {
	t, fastest := table.New("", "tokens per second", "ratio to the fastest peer", "peak memory, MB", "first loss", "last loss", "largest difference in loss"), 0.0
	for _, s := range r {
		if len(s.Losses) == 0 {
			return nil
		} else if s.Peer {
			fastest = max(fastest, rig.Median(s.Speeds))
		}
	}
	for _, s := range r {
		speed, difference := rig.Median(s.Speeds), 0.0
		for step, loss := range s.Losses {
			difference = max(difference, math.Abs(loss-r[0].Losses[step]))
		}
		t.Add(s.Name, table.Fixed(speed, 1), table.Fixed(speed/fastest, 2), table.Fixed(rig.Median(s.Peaks), 0),
			table.Fixed(s.Losses[0], 5), table.Fixed(s.Losses[len(s.Losses)-1], 5), fmt.Sprintf("%.1e", difference))
	}
	return []*table.Table{t}
}

// trainer holds the flags of Command.
type trainer struct {
	*harness.Env
	dlnode              harness.Program
	python, model       string
	rounds, threads     int
	steps, microbatch   int
	recompute, bfloat16 bool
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
	if err := t.writeJobs(); err != nil {
		return r, err
	}
	tokens, err := t.writeStart(ctx)
	if err != nil {
		return r, err
	}
	r = t.sides()
	for range t.rounds {
		for _, side := range r {
			got, err := side.train(ctx)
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
			side.Losses, side.Speeds, side.Peaks = got.Losses, append(side.Speeds, float64(tokens)/seconds), append(side.Peaks, float64(got.peak)/1e6)
		}
	}
	return r, nil
}

func (t *trainer) sides() Result {
	ours := func(name, job string) *Side {
		return &Side{Name: name, train: func(ctx context.Context) (turn, error) { return t.trainOurs(ctx, job) }}
	}
	theirs := func(precision string) *Side {
		return &Side{Name: "transformers with PEFT, " + precision, Peer: true, train: func(ctx context.Context) (turn, error) { return t.trainPeer(ctx, precision) }}
	}
	all := Result{ours("dlnode, float32", "job.yaml"), ours("dlnode, int8", "int8.yaml"), theirs("float32")}
	if t.bfloat16 {
		all = append(all, theirs("autocast"), theirs("bfloat16"))
	}
	return all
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

func (t *trainer) trainPeer(ctx context.Context, precision string) (r turn, err error) {
	p, err := t.run(ctx, harness.Python(t.python, "peer.py", peer, t.model, t.Dir, fmt.Sprint(learningRate), strconv.FormatBool(t.recompute), precision), &r)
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
