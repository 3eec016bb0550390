package main

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
)

//go:embed peer.py
var peer string

// warmup is the number of steps that are not timed. In them, PyTorch allocates memory, and dlnode finds the ranges of the gradients.
const warmup = 2

// result is what one program did in one round.
type result struct {
	Losses  []float64
	Seconds []float64 // of each step
	peak    float64   // resident bytes
}

// compareTraining prints a table of both trainers.
func (o *options) compareTraining() error {
	batches, err := o.batches()
	if err != nil {
		return err
	}
	if err := o.writeStart(batches); err != nil {
		return err
	}
	var lengths []float64
	for _, s := range slices.Concat(batches[warmup:]...) {
		lengths = append(lengths, float64(len(s.X)))
	}
	var speeds, peaks [2][]float64
	var losses [2][]float64
	for range o.rounds {
		for i, train := range []func() (result, error){func() (result, error) { return o.trainOurs("job.yaml") }, o.trainPeer} {
			r, err := train()
			if err != nil {
				return err
			}
			if len(r.Losses) != o.steps {
				return fmt.Errorf("got the losses of %d steps, want %d", len(r.Losses), o.steps)
			}
			losses[i], speeds[i], peaks[i] = r.Losses, append(speeds[i], sum(lengths)/sum(r.Seconds[warmup:])), append(peaks[i], r.peak/1e6)
		}
	}
	difference := 0.0
	for s, ours := range losses[0] {
		difference = max(difference, math.Abs(ours-losses[1][s]))
	}
	fmt.Printf("%s, %d steps of 8 chats with %.0f to %.0f tokens, %d threads\n\n", o.model, o.steps, slices.Min(lengths), slices.Max(lengths), o.threads)
	fmt.Println("| | dlnode | transformers with PEFT | ratio |\n|---|---|---|---|")
	printRow("tokens per second", speeds)
	printRow("peak memory, MB", peaks)
	fmt.Printf("| first loss | %.5f | %.5f | |\n| last loss | %.5f | %.5f | |\n", losses[0][0], losses[1][0], losses[0][o.steps-1], losses[1][o.steps-1])
	fmt.Printf("\nThe largest difference between the losses of a step is %.1e.\n", difference)
	return nil
}

// printRow prints the medians of both programs, and their ratio.
func printRow(title string, values [2][]float64) {
	ours, theirs := median(values[0]), median(values[1])
	fmt.Printf("| %s | %.4g | %.4g | %.2f |\n", title, ours, theirs, ours/theirs)
}

// writeStart writes what the peer starts from: the initial adapters and the batches.
func (o *options) writeStart(batches [][]sample) error {
	if _, err := o.trainOurs("start.yaml"); err != nil {
		return err
	}
	if _, _, err := o.output(o.dlnode, "export", o.path("run"), o.path("adapter"), "--adapter"); err != nil {
		return err
	}
	text, err := json.Marshal(batches)
	if err != nil {
		return err
	}
	return os.WriteFile(o.path("batches.json"), text, 0o644)
}

// trainOurs runs a job from the start, and reads its journal.
func (o *options) trainOurs(job string) (r result, err error) {
	dir := o.path("run")
	if err := os.RemoveAll(dir); err != nil {
		return r, err
	}
	if _, r.peak, err = o.output(o.dlnode, "run", o.path(job), "--dir", dir, "--threads", strconv.Itoa(o.threads)); err != nil {
		return r, err
	}
	file, err := journal.Read(filepath.Join(dir, journal.FileName))
	if err != nil {
		return r, err
	}
	var last time.Time
	for _, record := range file.Records {
		if record.T == "step" && record.Loss != nil && int(record.Step) > len(r.Losses) {
			r.Losses, r.Seconds = append(r.Losses, float64(*record.Loss)), append(r.Seconds, record.Time.Sub(last).Seconds())
			last = record.Time
		}
	}
	return r, nil
}

func (o *options) trainPeer() (r result, err error) {
	out, peak, err := o.output(o.python, "-c", peer, o.model, o.dir, fmt.Sprint(learningRate), strconv.FormatBool(o.recompute))
	if r.peak = peak; err != nil {
		return r, err
	}
	if err := json.Unmarshal(out, &r); err != nil {
		return r, errors.Join(fmt.Errorf("peer.py printed %q", out), err)
	}
	return r, nil
}

func sum(x []float64) (total float64) {
	for _, v := range x {
		total += v
	}
	return total
}
