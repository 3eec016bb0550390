// Package reference defines the results of a device.Device, and checks other devices against them.
//
// Its own [Device] has separate memory and a queue, and computes with the packages plain and kernel. A [Case] runs on
// both. [Check] has the cases that a card must pass before it trains.
package reference

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
)

const (
	addressShift = 40 // the higher bits of an address number its allocation
	pattern      = 0xcb
)

// A Device runs its queue when a caller waits. Its zero value is ready for use.
type Device struct {
	allocations [][]byte
	used        atomic.Int64
	queue       []func()
	running     *work // whose last section has not run
}

var _ device.Device = (*Device)(nil)

// Name implements device.Device.
func (*Device) Name() string { return "reference" }

// Memory implements device.Device.
func (d *Device) Memory() (used, total int64) { return d.used.Load(), 1 << addressShift }

// Close implements device.Device.
func (*Device) Close() error { return nil }

// Reserve implements device.Device.
func (*Device) Reserve(int64, ...device.Plan) error { return nil }

// Alloc implements device.Device.
func (d *Device) Alloc(n int) (device.Buffer, error) {
	memory := program.NewTensor(program.Uint8.Of(n)).Data // which is aligned
	copy(memory, bytes.Repeat([]byte{pattern}, n))
	d.allocations = append(d.allocations, memory)
	d.used.Add(int64(n))
	return device.Buffer{Address: uint64(len(d.allocations)) << addressShift, Bytes: n}, nil
}

// Free implements device.Device.
func (d *Device) Free(b device.Buffer) {
	if b.Address != 0 {
		d.used.Add(-int64(b.Bytes))
		d.enqueue(func() { d.allocations[b.Address>>addressShift-1] = nil })
	}
}

func (d *Device) memory(b device.Buffer) []byte {
	if b.Bytes == 0 {
		return nil
	}
	return d.allocations[b.Address>>addressShift-1][b.Address%(1<<addressShift):][:b.Bytes]
}

func (d *Device) enqueue(do func()) { d.queue = append(d.queue, do) }

// Write implements device.Device.
func (d *Device) Write(to device.Buffer, data []byte) {
	d.enqueue(func() { copy(d.memory(to.Slice(0, len(data))), data) })
}

// Read implements device.Device.
func (d *Device) Read(data []byte, from device.Buffer) {
	d.enqueue(func() { copy(data, d.memory(from.Slice(0, len(data)))) })
}

// Wait implements device.Device.
func (d *Device) Wait() error {
	for _, do := range d.queue {
		do()
	}
	d.queue = nil
	return nil
}

type plan struct {
	device *Device
	graph  *device.Graph
}

// Compile implements device.Device.
func (d *Device) Compile(_ context.Context, g *device.Graph, _ func()) (device.Plan, error) {
	return plan{d, g}, nil
}

func (plan) Close() {}

func (p plan) Bind(places []device.Buffer) (device.Work, error) {
	for i, b := range places {
		if b.Address%device.Alignment != 0 || b.Bytes < p.graph.Places[i].Size() {
			panic(fmt.Sprintf("reference: the buffer %+v does not suit the place %+v", b, p.graph.Places[i]))
		}
	}
	return &work{plan: p, places: slices.Clone(places)}, nil
}

type work struct {
	plan
	places []device.Buffer

	section, next int                // that run next; next is a node
	values        [][]program.Tensor // by value and copy
}

func (w *work) Run(ctx context.Context, section int) error {
	if section == 0 {
		w.section, w.next, w.values = 0, 0, nil
	} else if w.device.running != w || section != w.section {
		panic("reference: a section does not follow the one before it")
	}
	w.device.running, w.section = w, section+1
	_ = w.device.Wait() // it cannot fail
	var stores []device.Node
	for _, n := range w.graph.Nodes[w.next:] {
		w.next++
		if n.Kind == device.Cut {
			break
		}
		if n.Kind == device.Store {
			stores = append(stores, n)
		} else if err := w.compute(ctx, n); errors.Is(err, plain.ErrStopped) {
			return context.Cause(ctx)
		} else if err != nil {
			return err
		}
	}
	for _, n := range stores {
		memory := w.device.memory(w.places[n.Place])
		for _, t := range w.values[n.Args[0]] {
			t = t.Clone()
			t.CanonicalizeNaNs()
			memory = memory[copy(memory, t.Data):]
		}
	}
	return nil
}

// compute appends the values of a node.
func (w *work) compute(ctx context.Context, n device.Node) error {
	switch n.Kind {
	case device.Load:
		a, memory := w.graph.Places[n.Place], w.device.memory(w.places[n.Place])
		copies := make([]program.Tensor, a.Copies)
		for i := range copies {
			copies[i] = program.NewTensor(a.Shape)
			memory = memory[copy(copies[i].Data, memory):]
		}
		w.values = append(w.values, copies)
	case device.Stack:
		stacked := program.NewTensor(w.graph.Values[len(w.values)].Shape)
		for i, t := range w.values[n.Args[0]] {
			copy(stacked.Data[i*len(t.Data):], t.Data)
		}
		w.values = append(w.values, []program.Tensor{stacked})
	case device.Call:
		results := make([][]program.Tensor, len(n.Function.Outputs))
		for i := range n.Copies {
			var args []program.Tensor
			for _, v := range n.Args {
				args = append(args, w.values[v][i%len(w.values[v])])
			}
			outputs, err := plain.Run(n.Function, args, func() bool { return ctx.Err() != nil })
			if err != nil {
				return err
			}
			for k, t := range outputs {
				results[k] = append(results[k], t)
			}
		}
		w.values = append(w.values, results...)
	}
	return nil
}
