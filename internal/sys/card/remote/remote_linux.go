package remote

import (
	"errors"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/sys/card"
)

const (
	// driverPatience bounds a call in which the driver works on the CPU: it starts, or compiles a kernel.
	driverPatience = 10 * time.Minute

	mostCompilers = 16
)

// List returns the visible cards.
func List() ([]card.Info, error) {
	c, err := start(1)
	if err != nil {
		return nil, err
	}
	answer, err := c.call(c.lines[0], request{Method: list}, driverPatience)
	return answer.Cards, errors.Join(err, c.close())
}

// Open returns the visible card with a number.
func Open(number int) (card.Device, error) {
	c, err := start(1 + min(runtime.GOMAXPROCS(0), mostCompilers))
	if err != nil {
		return nil, err
	}
	opening := request{Method: open, Number: uint64(number), Lines: len(c.lines)}
	answer, err := c.call(c.lines[0], opening, driverPatience)
	if err != nil {
		return nil, errors.Join(err, c.close())
	}
	d := &device{child: c, info: answer.Cards[0], compilers: make(chan *line, len(c.lines))}
	for _, l := range c.lines[1:] {
		d.compilers <- l
	}
	return d, nil
}

type device struct {
	*child
	info      card.Info
	compilers chan *line // that are free
}

func (d *device) Info() card.Info { return d.info }

func (d *device) Close() error { return d.close() }

func (d *device) ask(r request) (uint64, error) {
	answer, err := d.call(d.lines[0], r, driverPatience)
	return answer.Number, err
}

func (d *device) askCompiler(r request) (uint64, error) {
	l := <-d.compilers
	defer func() { d.compilers <- l }()
	answer, err := d.call(l, r, driverPatience)
	return answer.Number, err
}

func (d *device) Spare() (int64, error) {
	bytes, err := d.ask(request{Method: spare})
	return int64(bytes), err
}

func (d *device) Allocate(bytes int) (card.Address, error) {
	address, err := d.ask(request{Method: allocate, Number: uint64(bytes)})
	return card.Address(address), err
}

func (d *device) Free(address card.Address) error {
	_, err := d.ask(request{Method: free, Number: uint64(address)})
	return err
}

func (d *device) Load(module string) (card.Kernel, error) {
	kernel, err := d.askCompiler(request{Method: load, Module: module})
	return card.Kernel(kernel), err
}

func (d *device) Unload(kernel card.Kernel) error {
	_, err := d.askCompiler(request{Method: unload, Number: uint64(kernel)})
	return err
}

func (d *device) Record(launches []card.Launch) (card.Graph, error) {
	graph, err := d.ask(request{Method: record, Launches: launches})
	return card.Graph(graph), err
}

func (d *device) Forget(graph card.Graph) error {
	_, err := d.ask(request{Method: forget, Number: uint64(graph)})
	return err
}

// Do makes a call for each window of data.
func (d *device) Do(commands []card.Command, work time.Duration) error {
	b := batch{device: d, patience: d.info.Patience + work}
	for _, c := range commands {
		if c.Action == card.Run {
			b.commands = append(b.commands, command{Action: card.Run, Graph: c.Graph})
		}
		for part := range slices.Chunk(c.Data, windowBytes) {
			if b.used+len(part) > windowBytes {
				if err := b.send(); err != nil {
					return err
				}
			}
			b.addCopy(c.Action, c.Address, part)
			c.Address += windowBytes
		}
	}
	return b.send()
}

// A batch has the commands of the next call.
type batch struct {
	*device
	patience      time.Duration
	commands      []command
	used          int // bytes of the window
	before, after []transfer
}

// A transfer is a copy to or from the window.
type transfer struct{ to, from []byte }

func (b *batch) addCopy(action card.Action, address card.Address, data []byte) {
	const alignment = 64
	room := b.window[b.used:][:len(data)]
	if action == card.Write {
		b.before = append(b.before, transfer{room, data})
	} else {
		b.after = append(b.after, transfer{data, room})
	}
	b.commands = append(b.commands, command{Action: action, Address: address, Offset: b.used, Bytes: len(data)})
	b.used += (len(data) + alignment - 1) / alignment * alignment
}

func (b *batch) send() error {
	copyAll(b.before)
	if _, err := b.call(b.lines[0], request{Method: do, Commands: b.commands}, b.patience); err != nil {
		return err
	}
	copyAll(b.after)
	*b = batch{device: b.device, patience: b.patience}
	return nil
}

// copyAll shares large copies among goroutines, since one core is slower than the card's bus.
func copyAll(transfers []transfer) {
	const share = 1 << 20
	var copiers sync.WaitGroup
	for _, t := range transfers {
		for ; len(t.from) > share; t.to, t.from = t.to[share:], t.from[share:] {
			to, from := t.to, t.from[:share]
			copiers.Go(func() { copy(to, from) })
		}
		copy(t.to, t.from)
	}
	copiers.Wait()
}
