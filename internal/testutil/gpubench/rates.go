package main

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"sync"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/device/gpu"
	"github.com/dlnode/dlnode/internal/compute/device/reference"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/sys/card"
)

// The products with which a tile is timed have so many terms. The last two have 12 blocks for each multiprocessor.
const longTerms, shortTerms, manyBlocks = 2048, 128, 12

// measureRates times three products with each tile: one block for each multiprocessor, many blocks, and many short
// ones.
func measureRates(ctx context.Context, c card.Device) error {
	rates := gpu.DefaultRates()
	recorded := &recorder{Device: c}
	trials := make([]trial, len(rates))
	errs := make([]error, len(rates))
	var compilers sync.WaitGroup
	for i, r := range rates {
		trials[i].device = gpu.New(recorded, gpu.Options{Tuning: gpu.Tuning{Rates: []gpu.Rate{r}}})
		compilers.Go(func() { errs[i] = trials[i].compile(ctx, r.Tile) })
	}
	compilers.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	for i := range rates {
		times, err := trials[i].run(ctx, recorded)
		if err != nil {
			return err
		}
		r := &rates[i]
		r.Shared = (times[1] - times[2]) / (manyBlocks * (longTerms - shortTerms))
		r.Fixed = max(0, times[2]/(manyBlocks*r.Shared)-shortTerms)
		r.Alone = times[0] / (longTerms + r.Fixed)
	}
	return json.NewEncoder(os.Stdout).Encode(rates)
}

type trial struct {
	device *gpu.Device
	graph  device.Graph
	plan   device.Plan
}

func (t *trial) compile(ctx context.Context, tile gpu.Tile) (err error) {
	const down, across = 11, 12 // whose product is gpu.Multiprocessors
	for _, size := range [][3]int{
		{down, across, longTerms}, {3 * down, 4 * across, longTerms}, {3 * down, 4 * across, shortTerms},
	} {
		var b program.Builder
		x := b.Input(program.Float32.Of(size[0]*tile.Rows, size[2]))
		y := b.Input(program.Float32.Of(size[2], size[1]*tile.Columns))
		axes := &program.DotAxes{LeftSum: []int{1}, RightSum: []int{0}}
		f, err := b.Function(b.Op(program.Op{Code: program.Dot, Args: []program.Value{x, y}, Dot: axes}))
		if err != nil {
			return err
		}
		var args []device.Value
		for _, shape := range f.Inputs {
			args = append(args, t.graph.Load(t.graph.Place(device.Array{Shape: shape, Copies: 1})))
		}
		product := t.graph.Call(1, f, args...)[0]
		t.graph.Store(t.graph.Place(t.graph.Values[product]), product)
	}
	t.plan, err = t.device.Compile(ctx, &t.graph, nil)
	return err
}

// run returns the nanoseconds of each product. Its operands are random, since zeros would let the card run faster.
func (t *trial) run(ctx context.Context, c *recorder) (times []float64, err error) {
	var places []device.Buffer
	for i, a := range t.graph.Places {
		b, err := t.device.Alloc(a.Size())
		if err != nil {
			return nil, err
		}
		defer t.device.Free(b)
		row := reference.Uniform(program.Float32.Of(1<<18), uint64(i)).Data
		for at := 0; at < b.Bytes; at += len(row) {
			t.device.Write(b.Slice(at, b.Bytes-at), row[:min(len(row), b.Bytes-at)])
		}
		places = append(places, b)
	}
	work, err := t.plan.Bind(places)
	if err != nil {
		return nil, err
	}
	defer work.Close()
	if err := errors.Join(work.Run(ctx, 0), t.device.Wait()); err != nil {
		return nil, err
	}
	for _, l := range c.graphs[len(c.graphs)-1] {
		took, err := timeLaunch(c.Device, l)
		if err != nil {
			return nil, err
		}
		times = append(times, float64(took))
	}
	return times, nil
}
