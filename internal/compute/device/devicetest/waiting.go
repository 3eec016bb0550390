package devicetest

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

// A Waiting device stands in for a fast card, in measurements of all that feeds one. Each microbatch of a training step
// takes a fixed time, and no processor. Copies are real.
//
// Its graphs have fixed results, and leave the state as it is. Another device has the memory, and computes each sum
// and each checksum once.
type Waiting struct {
	device.Device
	Microbatch time.Duration

	busyUntil time.Time
}

// Wait implements device.Device.
func (d *Waiting) Wait() error {
	time.Sleep(time.Until(d.busyUntil))
	return d.Device.Wait()
}

// Compile implements device.Device.
func (d *Waiting) Compile(ctx context.Context, g *device.Graph, progress func()) (device.Plan, error) {
	plan, err := d.Device.Compile(ctx, g, progress)
	return fixedPlan{plan, d, g}, err
}

type fixedPlan struct {
	device.Plan
	device *Waiting
	graph  *device.Graph
}

func (p fixedPlan) Bind(places []device.Buffer) (device.Work, error) {
	w, isLoaded := &fixedWork{device: p.device}, map[int]bool{}
	for _, n := range p.graph.Nodes {
		switch {
		case n.Kind == device.Load:
			isLoaded[n.Place] = true
		case n.Kind == device.Store && !isLoaded[n.Place]: // otherwise it is a part of the state
			w.results = append(w.results, result{places[n.Place], fixedValues(p.graph.Places[n.Place])})
		}
	}
	return w, nil
}

// fixedValues returns equal copies. They begin with 1, unless they are Bool: a flag would report a failure.
func fixedValues(a device.Array) []byte {
	values := make([]float64, a.Len())
	for i := 0; i < len(values) && a.Type != program.Bool; i++ {
		values[i] = 1 / float64(1+i%13)
	}
	return bytes.Repeat(program.TensorFrom(a.Shape, values...).Data, a.Copies)
}

type fixedWork struct {
	device  *Waiting
	results []result
}

type result struct {
	place device.Buffer
	data  []byte
}

func (w *fixedWork) Run(context.Context, int) error {
	const largestMessage = 64 << 10 // a larger result is a gradient, which nothing overwrites with other values
	for _, r := range w.results {
		w.device.Write(r.place, r.data)
	}
	w.results = slices.DeleteFunc(w.results, func(r result) bool { return len(r.data) > largestMessage })
	return nil
}

func (*fixedWork) Close() {}

// NewSum implements device.Device.
func (d *Waiting) NewSum(sum device.Sum) (device.Summer, error) {
	summer, err := d.Device.NewSum(sum)
	return &waitingSummer{Summer: summer, device: d, terms: sum.Terms}, err
}

// A waitingSummer takes the time of the step, since that has one sum, with a term for each microbatch.
type waitingSummer struct {
	device.Summer
	device    *Waiting
	terms     int
	exponents []int16
	report    *device.Report
}

func (s *waitingSummer) Run(exponents []int16, noise []rng.Stream) *device.Report {
	if s.report == nil || !slices.Equal(exponents, s.exponents) {
		s.exponents, s.report = slices.Clone(exponents), s.Summer.Run(exponents, noise)
	}
	s.device.busyUntil = time.Now().Add(time.Duration(s.terms) * s.device.Microbatch)
	return s.report
}

// NewChecksum implements device.Device.
func (d *Waiting) NewChecksum(v device.Vector) (device.Checksum, error) {
	checksum, err := d.Device.NewChecksum(v)
	return &repeatingChecksum{Checksum: checksum, device: d.Device}, err
}

type repeatingChecksum struct {
	device.Checksum
	device device.Device
	value  *uint32
}

func (c *repeatingChecksum) Run(result *uint32) {
	if c.value == nil {
		c.value = new(uint32)
		c.Checksum.Run(c.value)
		_ = c.device.Wait() // a failure of the queue lasts, so the caller's Wait reports it
	}
	*result = *c.value
}
