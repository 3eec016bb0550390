package gpu

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/sys/card"
)

// Options configure a Device.
type Options struct {
	Tuning
	// Progress is called after each kernel that the driver has compiled for a graph, or found in its cache. It may be
	// nil, and any goroutine may call it.
	Progress func(compiled, all int)
}

// A Device is a card with a queue and a compiler.
type Device struct {
	card    card.Device
	info    card.Info
	options Options
	kernels kernels

	queue   []card.Command
	unpack  []func()      // turn what the queue reads into results
	work    time.Duration // bounds the graphs that may not have ended
	failure error

	used  atomic.Int64  // bytes
	arena device.Buffer // grows with the plans; a work records its graphs again if it has moved
}

var _ device.Device = (*Device)(nil)

// New returns the device of a card. It takes over the closing of that.
func New(c card.Device, options Options) *Device {
	return &Device{card: c, info: c.Info(), options: options, kernels: kernels{card: c}}
}

// Name implements device.Device.
func (d *Device) Name() string { return d.info.String() }

// Memory implements device.Device.
func (d *Device) Memory() (used, total int64) { return d.used.Load(), d.info.Bytes }

// Close implements device.Device.
func (d *Device) Close() error {
	_ = d.check(errors.New("it has been closed")) // so no later copy touches the card's memory
	return d.card.Close()
}

// check keeps the first error of the card, and returns the device's failure.
func (d *Device) check(err error) error {
	if d.failure == nil && err != nil {
		d.failure = &device.Failure{Device: d.Name(), Err: err}
	}
	return d.failure
}

// refusal returns the failure for an error after which the card still works, as after a lack of memory. So the state
// on it can still be saved.
func (d *Device) refusal(err error) error { return &device.Failure{Device: d.Name(), Err: err} }

// Reserve implements device.Device.
func (d *Device) Reserve(bytes int64, plans ...device.Plan) error {
	arena := d.arena.Bytes
	for _, p := range plans {
		code := p.(*plan).code
		arena, bytes = max(arena, code.ArenaBytes), bytes+int64(code.ConstantBytes)
	}
	bytes += int64(arena - d.arena.Bytes)
	if d.failure != nil {
		return d.failure
	}
	spare, err := d.card.Spare()
	if d.check(err) != nil || bytes <= spare {
		return d.failure
	}
	const text = "the job needs %d MiB of its memory, but %d MiB of its %d MiB are available; " +
		"use smaller batches, more GPUs or the CPU, or end other programs on it"
	needed, available := d.used.Load()+bytes, d.used.Load()+spare
	err = fmt.Errorf(text, (needed+1<<20-1)>>20, available>>20, d.info.Bytes>>20)
	return &device.Failure{Device: d.Name(), Err: err, IsPermanent: needed > d.info.Bytes}
}

// Alloc implements device.Device.
func (d *Device) Alloc(bytes int) (device.Buffer, error) {
	if err := d.Reserve(int64(padded(bytes))); err != nil {
		return device.Buffer{}, err
	}
	address, err := d.card.Allocate(padded(bytes))
	if err != nil {
		return device.Buffer{}, d.refusal(fmt.Errorf("allocating %d MiB: %w", bytes>>20, err))
	}
	d.used.Add(int64(padded(bytes)))
	return device.Buffer{Address: uint64(address), Bytes: bytes}, nil
}

func padded(bytes int) int { return ceilDiv(max(bytes, 1), alignment) * alignment }

// Free implements device.Device.
func (d *Device) Free(b device.Buffer) {
	if b.Address != 0 {
		d.used.Add(-int64(padded(b.Bytes)))
		d.afterQueue(func() error { return d.card.Free(card.Address(b.Address)) })
	}
}

// afterQueue makes a call that must not overtake the queue. The next Wait reports its error.
func (d *Device) afterQueue(call func() error) {
	if d.Wait() == nil {
		_ = d.check(call())
	}
}

// upload returns a new buffer with some data.
func (d *Device) upload(data []byte) (device.Buffer, error) {
	b, err := d.Alloc(len(data))
	if err == nil {
		d.Write(b, data)
	}
	return b, err
}

// growArena makes the arena at least so large.
func (d *Device) growArena(bytes int) (err error) {
	if bytes > d.arena.Bytes {
		d.Free(d.arena)
		d.arena = device.Buffer{}
		d.arena, err = d.Alloc(bytes)
	}
	return err
}

// Write implements device.Device.
func (d *Device) Write(to device.Buffer, data []byte) { d.copy(card.Write, to, data) }

// Read implements device.Device.
func (d *Device) Read(data []byte, from device.Buffer) { d.copy(card.Read, from, data) }

func (d *Device) copy(action card.Action, b device.Buffer, data []byte) {
	if address := card.Address(b.Slice(0, len(data)).Address); len(data) > 0 {
		d.queue = append(d.queue, card.Command{Action: action, Address: address, Data: data})
	}
}

// launch appends a graph, which needs at most some time, to the queue.
func (d *Device) launch(graph card.Graph, most time.Duration) {
	d.queue, d.work = append(d.queue, card.Command{Action: card.Run, Graph: graph}), d.work+most
}

// Wait implements device.Device.
func (d *Device) Wait() error {
	if n := len(d.queue); n > 0 && d.failure == nil && d.check(d.card.Do(d.queue, d.work)) == nil {
		for _, unpack := range d.unpack {
			unpack()
		}
		if d.queue[n-1].Action != card.Run {
			d.work = 0
		}
	}
	clear(d.queue)
	d.queue, d.unpack = d.queue[:0], nil
	return d.failure
}
