package main

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/compute/device/gpu"
	"github.com/dlnode/dlnode/internal/compute/device/reference"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/sys/card"
)

// A trainer makes the steps of a node that trains alone.
type trainer struct{ *step.Solo }

func newTrainer(t *step.Task, feed step.Feed) (trainer, error) {
	solo, err := step.NewLoneSolo(t, 0)
	if err == nil {
		step.SetFeed(solo, feed)
	}
	return trainer{solo}, err
}

// train returns the mean time of some steps.
func (t trainer) train(ctx context.Context, steps int) (time.Duration, error) {
	began := time.Now()
	for range steps {
		if _, err := t.Compute(ctx); err != nil {
			return 0, err
		}
		t.Commit()
	}
	return time.Since(began) / time.Duration(steps), nil
}

// onCard passes a trainer on a card to a function, with its device.
func onCard(c card.Device, t *step.Task, feed step.Feed, use func(trainer, *gpu.Device) error) error {
	options, err := tuning()
	if err != nil {
		return err
	}
	d := gpu.New(c, gpu.Options{Tuning: options})
	if t, err = step.WithDevice(t, d); err != nil {
		return err
	}
	r, err := newTrainer(t, feed)
	if err != nil {
		return err
	}
	defer r.Close()
	return use(r, d)
}

func check(ctx context.Context, n *network) error {
	const steps = 2
	task, feed, err := n.start(steps)
	if err != nil {
		return err
	}
	cpu, err := newTrainer(task, feed)
	if err != nil {
		return err
	}
	defer cpu.Close()
	logs, err := step.LogsAfter(ctx, cpu.Solo, steps)
	if err != nil {
		return err
	}
	if loss := float64(logs[len(logs)-1]); math.IsNaN(loss) || math.IsInf(loss, 0) {
		return fmt.Errorf("%v: the logs %v would hide a difference", n, logs)
	}
	return withCard(func(c card.Device) error {
		return onCard(c, task, feed, func(r trainer, _ *gpu.Device) error {
			if _, err := r.train(ctx, steps); err != nil {
				return err
			}
			got, want := r.Digest(), cpu.Digest()
			if got != want || r.Watch() != cpu.Watch() {
				return fmt.Errorf("%v: the card's state is %x, and the CPU's %x", n, got[:8], want[:8])
			}
			fmt.Printf("%v: card and CPU have the state %x after %d steps; logs %.4f\n", n, got[:8], steps, logs)
			return nil
		})
	})
}

// timeSteps measures as torch_speed.py does: the median of three means of five steps, after four for warming up.
func timeSteps(ctx context.Context, n *network) error {
	const warm, rounds, steps = 4, 3, 5
	task, feed, err := n.start(warm + rounds*steps)
	if err != nil {
		return err
	}
	began := time.Now()
	return withCard(func(c card.Device) error {
		return onCard(c, task, feed, func(r trainer, d *gpu.Device) error {
			if err := reference.Check(ctx, d); err != nil {
				return err
			}
			if _, err := r.train(ctx, 1); err != nil {
				return err
			}
			first := time.Since(began)
			_, err := r.train(ctx, warm-1)
			times := make([]time.Duration, rounds)
			for i := 0; i < rounds && err == nil; i++ {
				times[i], err = r.train(ctx, steps)
			}
			if err != nil {
				return err
			}
			slices.Sort(times)
			used, _ := d.Memory()
			const text = "%v after %.1f s: %.2f ms a step, %d MiB\n"
			fmt.Printf(text, n, first.Seconds(), milliseconds(times[rounds/2]), used>>20)
			return nil
		})
	})
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1e3 }
