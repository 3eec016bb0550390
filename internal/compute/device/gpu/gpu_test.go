package gpu_test

import (
	"flag"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/device/devicetest"
	"github.com/dlnode/dlnode/internal/compute/device/gpu"
	"github.com/dlnode/dlnode/internal/compute/device/reference"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/ptx"
	"github.com/dlnode/dlnode/internal/compute/ptx/emulator"
	"github.com/dlnode/dlnode/internal/sys/card"
	"github.com/dlnode/dlnode/internal/sys/card/remote"
)

var (
	usesCard  = flag.Bool("card", false, "use the machine's first GPU in place of the emulator")
	firstSeed = flag.Uint64("first", 0, "the first seed of the random functions")
	seeds     = flag.Uint64("seeds", 300, "the number of random functions")
	elements  = flag.Int("elements", 1024, "the length of the operands of each element-wise operation")
)

func openCard(t *testing.T) card.Device {
	if !*usesCard {
		return new(emulator.Device)
	}
	c, err := remote.Open(0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

func compare(t *testing.T, c card.Device, tuning gpu.Tuning, of reference.Case) {
	t.Helper()
	d := gpu.New(c, gpu.Options{Tuning: tuning})
	if err := of.Compare(t.Context(), d); err != nil {
		t.Errorf("%s: %v", of.Name, err)
	}
}

func TestRandomFunctionsHaveTheBitsOfTheCPU(t *testing.T) {
	t.Parallel()
	t.Logf("seeds %d to %d", *firstSeed, *firstSeed+*seeds-1)
	c := openCard(t)
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		tuning := gpu.Tuning{IsSmall: seed%2 == 1}
		if rates := gpu.DefaultRates(); seed%3 == 0 {
			tuning.Rates = rates[seed/3%uint64(len(rates)):][:1]
		}
		compare(t, c, tuning, devicetest.Random(seed).Case())
	}
}

func TestTheSuitePasses(t *testing.T) {
	t.Parallel()
	c := openCard(t)
	for _, of := range devicetest.Chosen(*elements) {
		compare(t, c, gpu.Tuning{}, of)
		compare(t, c, gpu.Tuning{IsSmall: true}, of)
	}
}

func TestProductsMayEndWithinEachTile(t *testing.T) {
	t.Parallel()
	c := openCard(t)
	for _, r := range gpu.DefaultRates() {
		tuning := gpu.Tuning{Rates: []gpu.Rate{r}}
		compare(t, c, tuning, reference.Products(r.Rows+4, r.Columns-4, (r.Stages+1)*r.Terms+4))
	}
}

func TestTheCheckAtTheStartPasses(t *testing.T) {
	t.Parallel()
	if err := reference.Check(t.Context(), gpu.New(openCard(t), gpu.Options{})); err != nil {
		t.Error(err)
	}
}

func TestAConcatenationMayHaveMorePartsThanAKernelHasParameters(t *testing.T) {
	t.Parallel()
	var b program.Builder
	var parts []program.Value
	call := reference.Call{Name: "a long concatenation"}
	for i := range ptx.MostParams + 100 {
		shape := program.Float32.Of(2, i%3)
		parts = append(parts, b.Input(shape), b.Input(shape))
		for k := range uint64(2) {
			call.Inputs = append(call.Inputs, []program.Tensor{reference.Uniform(shape, 2*uint64(i)+k)})
		}
	}
	var err error
	if call.Function, err = b.Function(b.Concatenate(1, parts...)); err != nil {
		t.Fatal(err)
	}
	compare(t, openCard(t), gpu.Tuning{}, call.Case())
}
