// Package emulator runs the text that package ptx writes, so that kernels can be tested without a card.
//
// It is stricter than a card, and as unhelpful as a card may be:
//
//   - An access that is misaligned or outside an allocation is an error, and so is an unknown instruction.
//   - New memory and shared memory are filled with a pattern, and each NaN that arithmetic returns has all bits set.
//   - An asynchronous copy spoils its target at once, and arrives only when its thread waits for it.
//   - A thread runs alone from one barrier to the next. Threads and blocks run forward in one launch, and backward in
//     the next. A graph runs each launch as late as its dependencies allow. So most races change a result.
package emulator

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/compute/ptx"
	"github.com/dlnode/dlnode/internal/sys/card"
)

const (
	pattern      = 0xcb
	addressShift = 40 // the higher bits of an address number its allocation
)

// A Device is an emulated card. The zero value is ready for use.
type Device struct {
	Number int
	Faults Faults

	mutex       sync.Mutex // of kernels
	kernels     []*kernel
	graphs      [][]card.Launch // each in the order in which its launches run
	allocations [][]byte
	allocated   int64
	runs        int // of graphs
	isBackward  bool
}

var _ card.Device = (*Device)(nil)

// A fault is the value of the panic for an invalid access.
type fault struct{ error }

func catch(err *error) {
	switch r := recover().(type) {
	case nil:
	case fault:
		*err = r.error
	default:
		panic(r)
	}
}

func part(memory []byte, offset uint64, size, alignment int) []byte {
	if offset%uint64(alignment) != 0 || offset > uint64(len(memory)) || int(offset)+size > len(memory) {
		panic(fault{fmt.Errorf("an access of %d bytes at offset %d of %d", size, offset, len(memory))})
	}
	return memory[offset:][:size]
}

func (d *Device) global(address uint64, size, alignment int) []byte {
	number := address>>addressShift - 1
	if number >= uint64(len(d.allocations)) {
		panic(fault{fmt.Errorf("an access at the address %#x", address)})
	}
	return part(d.allocations[number], address&(1<<addressShift-1), size, alignment)
}

// Info implements card.Device.
func (d *Device) Info() card.Info {
	const bytes, multiprocessors, patience, patienceInTests = 16 << 30, 132, 20 * time.Minute, 10 * time.Second
	info := card.Info{
		Number: d.Number, Model: "emulated", Bytes: cmp.Or(d.Faults.Bytes, bytes),
		Capability: card.LeastCapability, Multiprocessors: multiprocessors, Patience: patience,
	}
	if d.Faults.HangsFrom > 0 {
		info.Patience = patienceInTests
	}
	return info
}

// Close implements card.Device.
func (d *Device) Close() error { return nil }

// Spare implements card.Device.
func (d *Device) Spare() (int64, error) { return d.Info().Bytes - d.allocated, nil }

// Allocate implements card.Device.
func (d *Device) Allocate(n int) (card.Address, error) {
	if d.allocated+int64(n) > d.Info().Bytes {
		return 0, errors.New("out of memory")
	}
	d.allocations, d.allocated = append(d.allocations, bytes.Repeat([]byte{pattern}, n)), d.allocated+int64(n)
	return card.Address(len(d.allocations)) << addressShift, nil
}

// Free implements card.Device.
func (d *Device) Free(address card.Address) error {
	memory := &d.allocations[address>>addressShift-1]
	if *memory == nil {
		return fmt.Errorf("the address %#x is freed twice", address)
	}
	*memory, d.allocated = nil, d.allocated-int64(len(*memory))
	return nil
}

// Load implements card.Device.
func (d *Device) Load(module string) (_ card.Kernel, err error) {
	defer catch(&err)
	_, text, ok := strings.Cut(module, ".entry "+card.Entry+"(")
	if !ok {
		return 0, errors.New("the module has no entry point")
	}
	k := parseKernel(text)
	d.mutex.Lock()
	defer d.mutex.Unlock()
	d.kernels = append(d.kernels, k)
	return card.Kernel(len(d.kernels) - 1), nil
}

// Unload implements card.Device.
func (d *Device) Unload(k card.Kernel) error {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	d.kernels[k] = nil
	return nil
}

func (d *Device) kernel(k card.Kernel) *kernel {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	return d.kernels[k]
}

// Record implements card.Device.
func (d *Device) Record(launches []card.Launch) (card.Graph, error) {
	var ordered []card.Launch
	isPlaced := make([]bool, len(launches))
	var place func(i int)
	place = func(i int) {
		if !isPlaced[i] {
			isPlaced[i] = true
			for _, earlier := range slices.Backward(launches[i].After) {
				place(earlier)
			}
			ordered = append(ordered, launches[i])
		}
	}
	for i := range slices.Backward(launches) {
		place(i)
	}
	d.graphs = append(d.graphs, ordered)
	return card.Graph(len(d.graphs) - 1), nil
}

// Forget implements card.Device.
func (d *Device) Forget(graph card.Graph) error {
	d.graphs[graph] = nil
	return nil
}

// Do implements card.Device.
func (d *Device) Do(commands []card.Command, _ time.Duration) (err error) {
	defer catch(&err)
	for _, c := range commands {
		switch c.Action {
		case card.Write:
			copy(d.global(uint64(c.Address), len(c.Data), 1), c.Data)
		case card.Read:
			copy(c.Data, d.global(uint64(c.Address), len(c.Data), 1))
		case card.Run:
			if err := d.run(d.graphs[c.Graph]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *Device) run(launches []card.Launch) error {
	if launches == nil {
		return errors.New("a graph is empty or forgotten")
	}
	d.runs++
	if err := d.strike(); err != nil {
		return err
	}
	for _, l := range launches {
		if err := d.launch(l); err != nil {
			return err
		}
	}
	return nil
}

// A thread is the state of one thread of a block.
type thread struct {
	r      []uint64 // the registers; those of 32 bits are extended with zeros
	next   int      // the instruction
	device *Device
	shared []byte
	wrong  uint64 // the bits that its multiply-adds flip

	copies  []pendingCopy
	batches int // of copies, that it has ended
}

func (d *Device) launch(l card.Launch) error {
	k := d.kernel(l.Kernel)
	if k == nil {
		return errors.New("a launch of a kernel that has been unloaded")
	}
	if len(l.Args) != k.params || l.Threads != k.threads || l.Blocks < 1 || l.SharedBytes > ptx.MostSharedBytes {
		return fmt.Errorf("a launch of %d×%d threads with %d arguments", l.Blocks, l.Threads, len(l.Args))
	}
	d.isBackward = !d.isBackward
	inOrder := func(i, n int) int {
		if d.isBackward {
			return n - 1 - i
		}
		return i
	}
	threads, shared := make([]thread, l.Threads), make([]byte, l.SharedBytes)
	for i := range threads {
		threads[i] = thread{device: d, shared: shared, r: threads[0].r}
		if i == 0 || k.hasBarriers { // otherwise a thread ends before the next begins
			threads[i].r = slices.Clone(k.initial)
			for j, arg := range l.Args {
				threads[i].r[firstParam+j] = uint64(arg)
			}
		}
	}
	for block := range l.Blocks {
		spoil(shared)
		for i := range threads {
			threads[i].copies = nil
		}
		for at := 0; at < len(k.code); {
			for i := range threads {
				number := inOrder(i, len(threads))
				t := &threads[number]
				t.r[threadSlot], t.r[blockSlot], t.next = uint64(number), uint64(inOrder(block, l.Blocks)), at
				t.wrong = d.wrongBits(number)
				t.run(k.code)
			}
			at = threads[0].next
			if slices.ContainsFunc(threads, func(t thread) bool { return t.next != at }) {
				return errors.New("the threads of a block wait at different barriers")
			}
			if together := k.code[at-1].together; together != nil {
				together(threads)
			}
		}
	}
	return nil
}

// run executes instructions up to and including the next barrier or the end.
func (t *thread) run(code []instruction) {
	for {
		in := &code[t.next]
		t.next++
		if in.alone == nil {
			return
		}
		if t.r[in.guard] != 0 {
			in.alone(t)
		}
	}
}
