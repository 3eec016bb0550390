// Package devicetest has the suite that every device.Device must pass, and a device that counts and fails on request.
package devicetest

import (
	"context"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/device/reference"
	"github.com/dlnode/dlnode/internal/compute/program"
)

// Chosen returns the cases of the suite that are not random. Operands of element-wise operations have so many elements.
func Chosen(elements int) []reference.Case {
	cases := []reference.Case{
		reference.Products(70, 33, 50), reference.LongSums(2500), sections(),
		reference.Checksum(1 << 15), reference.Checksum(1<<15, 1),
		reference.Checksum(1<<15, 2048, -3, 70001, 0, -40000, 2049),
	}
	for _, bits := range []int{0, 4, 8} {
		for kind := range 3 {
			cases = append(cases, reference.Sum(reference.SumOf{
				Lens: []int{5, 4200, 130, 1, 64, 2048}, Terms: 1 + 2*kind, QuantizedBits: bits,
				IsWhole: kind == 1, Overflows: kind == 2,
			}))
		}
	}
	for _, c := range []reference.Call{
		reference.Winograd(17, 16, 1), reference.Winograd(2, 9, 3), reference.Winograd(3, 8, 1).Stacked(3),
		reference.Lines(program.Float32, 700), reference.Lines(program.Int8, 300),
		reference.Embedding(3, 150, 50, 12, 1), reference.Embedding(2, 70, 20, 5, 3),
	} {
		cases = append(cases, c.Case())
	}
	for _, typ := range program.Types() {
		cases = append(cases, reference.Elementwise(typ, elements))
	}
	return append(cases, controls()...)
}

// sections is a graph whose second section uses a value of the first, and what the host has made of its result.
func sections() reference.Case {
	const copies, length = 3, 10
	var b program.Builder
	x, y := b.Input(program.Float32.Of(length)), b.Input(program.Float32.Of(length))
	multiply, _ := b.Function(b.Apply(program.Multiply, x, y)) // which is valid

	var g device.Graph
	each, one := device.Array{Shape: b.Shape(x), Copies: copies}, device.Array{Shape: b.Shape(x), Copies: 1}
	input, sent, received := g.Place(each), g.Place(each), g.Place(one)
	loaded := g.Load(input)
	square := g.Call(copies, multiply, loaded, loaded)[0]
	g.Store(sent, square)
	g.Cut()
	stacked := g.Stack(g.Call(copies, multiply, square, g.Load(received))[0])
	output := g.Place(g.Values[stacked])
	g.Store(output, stacked)

	run := func(ctx context.Context, d device.Device) ([]program.Tensor, error) {
		const placeBytes = 8 * device.Alignment
		plan, err := d.Compile(ctx, &g, nil)
		if err != nil {
			return nil, err
		}
		defer plan.Close()
		memory, err := d.Alloc(len(g.Places) * placeBytes)
		if err != nil {
			return nil, err
		}
		defer d.Free(memory)
		var places []device.Buffer
		for i := range g.Places {
			places = append(places, memory.Slice(i*placeBytes, placeBytes))
		}
		work, err := plan.Bind(places)
		if err != nil {
			return nil, err
		}
		defer work.Close()

		shape := g.Values[stacked].Shape
		results := []program.Tensor{program.NewTensor(shape), program.NewTensor(shape)}
		d.Write(places[input], reference.Uniform(shape, 1).Data)
		for section, place := range []int{sent, output} {
			d.Write(places[received], slices.Clone(results[0].Data[:one.Size()]))
			if err := work.Run(ctx, section); err != nil {
				return nil, err
			}
			d.Read(results[section].Data, places[place])
			if err := d.Wait(); err != nil {
				return nil, err
			}
		}
		return results, nil
	}
	return reference.Case{Name: "a graph of two sections", Run: run}
}
