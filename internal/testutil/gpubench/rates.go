package main

import (
	"cmp"
	"context"
	"encoding/json"
	"log"
	"math"
	"os"
	"runtime"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
	"gonum.org/v1/gonum/optimize"

	"github.com/dlnode/dlnode/internal/compute/device/gpu"
	"github.com/dlnode/dlnode/internal/compute/ptx"
	"github.com/dlnode/dlnode/internal/sys/card"
)

// A trial is a product of a network with one tile.
type trial struct {
	gpu.Launch
	text     string
	recorded card.Launch
	time     float64 // in nanoseconds
}

// trialsOf returns a trial for each size of the network's products, and each tile that may be the best for it. usual
// has the launches of its passes.
func trialsOf(n *network, rates []gpu.Rate, usual []card.Launch) (trials []trial, err error) {
	const fewest, most = 3e6, 5e10 // operations; other products tell nothing more
	const mostExcess = 1.8         // of a tile's estimate over that of the best
	graphs, err := n.graphs()
	if err != nil {
		return nil, err
	}
	var mutex sync.Mutex
	var compilers errgroup.Group
	compilers.SetLimit(runtime.GOMAXPROCS(0))
	for _, r := range rates {
		compilers.Go(func() error {
			code, err := gpu.Compile(graphs[0], gpu.Tuning{Rates: []gpu.Rate{r}})
			if err != nil {
				return err
			}
			mutex.Lock()
			defer mutex.Unlock()
			isSeen := map[gpu.Problem]bool{}
			for i, l := range code.Launches() {
				p := l.Problem
				beats := func(other gpu.Rate) bool { return mostExcess*other.Time(p) < r.Time(p) }
				isUseful := fewest < p.Operations() && p.Operations() < most
				if isUseful && !isSeen[p] && !slices.ContainsFunc(rates, beats) {
					trials = append(trials, trial{Launch: l, text: code.Kernels[l.Kernel], recorded: usual[i]})
				}
				isSeen[p] = true
			}
			return nil
		})
	}
	return trials, compilers.Wait()
}

// timeTiles returns the trials of a network with their times.
func timeTiles(ctx context.Context, n *network, rates []gpu.Rate) (trials []trial, err error) {
	err = afterOneStep(ctx, n, func(c card.Device, graphs [][]card.Launch) error {
		passes := slices.MaxFunc(graphs, func(a, b []card.Launch) int { return cmp.Compare(len(a), len(b)) })
		if trials, err = trialsOf(n, rates, passes); err != nil {
			return err
		}
		var compilers errgroup.Group
		compilers.SetLimit(runtime.GOMAXPROCS(0))
		for i := range trials {
			compilers.Go(func() (err error) {
				t := &trials[i]
				t.recorded.Blocks, t.recorded.Threads, t.recorded.SharedBytes = t.Blocks, t.Threads, t.SharedBytes
				t.recorded.Kernel, err = c.Load(ptx.Module(t.text))
				return err
			})
		}
		if err := compilers.Wait(); err != nil {
			return err
		}
		for i, t := range trials {
			took, err := timeLaunch(c, t.recorded)
			if err != nil {
				return err
			}
			trials[i].time = float64(took)
			log.Println(n.name, t.Problem, t.Tile, took.Nanoseconds(), t.Bytes)
		}
		return nil
	})
	return trials, err
}

// All tiles have these costs in common, so their rates leave them out.
const launchNanoseconds, bytesPerNanosecond = 2000, 4000

// fit returns the rate whose estimates are nearest to the trials of its tile. What these leave open stays as it is.
func fit(present gpu.Rate, trials []trial) (gpu.Rate, error) {
	const inertia = 0.01 // the weight of the present rate, beside that of a trial
	scaled := func(logs []float64) gpu.Rate {
		r := present
		r.Latency *= math.Exp(logs[0])
		r.Work *= math.Exp(logs[1])
		r.Fixed *= math.Exp(logs[2])
		return r
	}
	loss := func(logs []float64) (sum float64) {
		for _, t := range trials {
			if t.Tile == present.Tile {
				traffic := float64(t.Bytes) / bytesPerNanosecond
				estimate := launchNanoseconds + math.Hypot(scaled(logs).Time(t.Problem), traffic)
				sum += math.Pow(math.Log(estimate/t.time), 2)
			}
		}
		for _, x := range logs {
			sum += float64(inertia * x * x)
		}
		return sum
	}
	best, err := optimize.Minimize(optimize.Problem{Func: loss}, make([]float64, 3), nil, nil)
	if err != nil {
		return present, err
	}
	return scaled(best.X), nil
}

// measureRates logs the time of each trial, and prints the rates that fit them.
func measureRates(ctx context.Context, names []string) error {
	rates := gpu.DefaultRates()
	var trials []trial
	err := forEach(ctx, names, func(ctx context.Context, n *network) error {
		own, err := timeTiles(ctx, n, rates)
		trials = append(trials, own...)
		return err
	})
	for i := 0; i < len(rates) && err == nil; i++ {
		rates[i], err = fit(rates[i], trials)
	}
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(rates)
}
