package gpu_test

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/device/devicetest"
	"github.com/dlnode/dlnode/internal/compute/device/gpu"
	"github.com/dlnode/dlnode/internal/compute/device/reference"
	"github.com/dlnode/dlnode/internal/compute/ptx/emulator"
	"github.com/dlnode/dlnode/internal/sys/card"
)

// A miscompiler is a card whose driver changes the modules that contain a mark.
type miscompiler struct {
	card.Device
	mistake
}

type mistake struct{ name, mark, pattern, replacement string }

func (m miscompiler) Load(module string) (card.Kernel, error) {
	if strings.Contains(module, m.mark) {
		module = regexp.MustCompile(m.pattern).ReplaceAllString(module, m.replacement)
	}
	return m.Device.Load(module)
}

func expectRejection(t *testing.T, c card.Device) {
	t.Helper()
	err := reference.Check(t.Context(), gpu.New(c, gpu.Options{}))
	failure, ok := errors.AsType[*device.Failure](err)
	if !ok || !failure.IsPermanent || !errors.Is(err, reference.ErrDiffers) ||
		!strings.HasPrefix(err.Error(), "GPU cuda:3 (emulated): ") {
		t.Errorf("the check returns %v, want a permanent failure that names the card and its wrong bits", err)
	}
	t.Log(err)
}

func TestPlantedMistakesFailTheSuiteAndTheCheck(t *testing.T) {
	t.Parallel()
	for _, m := range []mistake{
		{"a product lacks its barriers", "ld.shared", `bar\.sync 0;\n`, ""},
		{"a product does not wait for its copies", "ld.shared", `cp\.async\.wait_group \d+`, "cp.async.wait_group 99"},
		{"a maximum is a minimum", "", `max\.NaN`, "min.NaN"},
		{"a reduction reads the wrong lane", "", `(shfl\.sync\.bfly\.b32 .*), 8, 31`, "$1, 4, 31"},
		{"the checksum loses a part", "red.global.xor", `red\.global\.xor`, "red.global.or"},
		{"the sum rounds toward zero", "red.global.add", `cvt\.rni`, "cvt.rzi"},
	} {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			open := func() card.Device { return miscompiler{&emulator.Device{Number: 3}, m} }
			expectRejection(t, open())
			if !slices.ContainsFunc(devicetest.Chosen(64), func(of reference.Case) bool {
				return errors.Is(of.Compare(t.Context(), gpu.New(open(), gpu.Options{})), reference.ErrDiffers)
			}) {
				t.Error("the suite passes")
			}
		})
	}
}

func TestTheCheckRejectsACardThatMiscalculates(t *testing.T) {
	t.Parallel()
	expectRejection(t, &emulator.Device{Number: 3, Faults: emulator.Faults{WrongFrom: 1}})
}

// A ledger is a card that counts what it holds.
type ledger struct {
	card.Device
	buffers, kernels, graphs atomic.Int64
}

func (l *ledger) Allocate(bytes int) (card.Address, error) {
	l.buffers.Add(1)
	return l.Device.Allocate(bytes)
}

func (l *ledger) Free(address card.Address) error {
	l.buffers.Add(-1)
	return l.Device.Free(address)
}

func (l *ledger) Load(module string) (card.Kernel, error) {
	l.kernels.Add(1)
	return l.Device.Load(module)
}

func (l *ledger) Unload(k card.Kernel) error {
	l.kernels.Add(-1)
	return l.Device.Unload(k)
}

func (l *ledger) Record(launches []card.Launch) (card.Graph, error) {
	l.graphs.Add(1)
	return l.Device.Record(launches)
}

func (l *ledger) Forget(graph card.Graph) error {
	l.graphs.Add(-1)
	return l.Device.Forget(graph)
}

func TestADeviceKeepsOnlyItsArena(t *testing.T) {
	t.Parallel()
	c := &ledger{Device: new(emulator.Device)}
	d := gpu.New(c, gpu.Options{})
	cases := []reference.Case{
		reference.Sum(reference.SumOf{Lens: []int{70, 300}, Terms: 2, QuantizedBits: 4}),
		reference.Checksum(512, 700, -3),
	}
	for seed := range uint64(4) { // whose arenas grow, and which have constants, loops and branches
		cases = append(cases, devicetest.Random(seed).Case())
	}
	for _, of := range cases {
		if err := errors.Join(of.Compare(t.Context(), d), d.Wait()); err != nil {
			t.Fatal(err)
		}
	}
	if buffers, kernels, graphs := c.buffers.Load(), c.kernels.Load(), c.graphs.Load(); buffers != 1 || kernels != 0 ||
		graphs != 0 {
		t.Errorf("the card has %d buffers, %d kernels and %d graphs, want only the arena", buffers, kernels, graphs)
	}
	spare, err := c.Spare()
	if used, total := d.Memory(); err != nil || used != total-spare {
		t.Errorf("the device counts %d bytes, and the card %d (%v)", used, total-spare, err)
	}
}
