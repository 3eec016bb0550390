package reference

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/program"
)

// A Case is a computation whose results all devices must agree on.
type Case struct {
	Name string
	Run  func(context.Context, device.Device) ([]program.Tensor, error)
}

// ErrDiffers is a part of the error for a wrong result.
var ErrDiffers = errors.New("other bits than the CPU")

// Compare runs the case on a device, and fails unless its results are those of the reference.
func (c Case) Compare(ctx context.Context, d device.Device) error {
	want, err := c.Run(ctx, new(Device))
	if err != nil {
		return fmt.Errorf("computing %s on the CPU: %w", c.Name, err)
	}
	got, err := c.Run(ctx, d)
	if err != nil {
		return err
	}
	for i, t := range got {
		for at, size := 0, t.Type.Size(); at < len(t.Data); at += size {
			if x, y := t.Data[at:][:size], want[i].Data[at:][:size]; !bytes.Equal(x, y) {
				const text = "it computes %s with %w: element %d of result %d, a %v, has the bytes %x and not %x"
				return fmt.Errorf(text, c.Name, ErrDiffers, at/size, i, t.Shape, x, y)
			}
		}
	}
	return nil
}

// Check fails with a *device.Failure unless a device computes a set of functions, sums and checksums as the CPU does.
// Each release of a driver is a new compiler, so a node calls it whenever it opens a card.
func Check(ctx context.Context, d device.Device) error {
	const elements = 256
	cases := []Case{
		Elementwise(program.Float32, elements), Products(20, 24, 36),
		Winograd(1, 8, 1).Stacked(2).Case(), LongSums(1100),
		Sum(SumOf{Lens: []int{70, 300}, Terms: 3, IsWhole: true}),
		Sum(SumOf{Lens: []int{70, 300}, Terms: 2, QuantizedBits: 4}),
		Checksum(512, 700, -30, 5), Embedding(2, 70, 20, 4, 1).Case(),
	}
	for _, c := range cases {
		err := c.Compare(ctx, d)
		if errors.Is(err, ErrDiffers) {
			err = fmt.Errorf("%w; update NVIDIA's driver, or use another GPU", err)
			return &device.Failure{Device: d.Name(), Err: err, IsPermanent: true}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// A scope frees what a case has allocated, and keeps its first error.
type scope struct {
	device.Device
	err     error
	cleanUp []func()
}

// upload returns a new buffer with some data.
func (s *scope) upload(data []byte) device.Buffer {
	if s.err != nil {
		return device.Buffer{Bytes: len(data)}
	}
	b, err := s.Alloc(len(data))
	s.err = err
	if err != nil {
		return device.Buffer{Bytes: len(data)}
	}
	s.Write(b, data)
	s.cleanUp = append(s.cleanUp, func() { s.Free(b) })
	return b
}

func (s *scope) close() {
	for i := range s.cleanUp {
		s.cleanUp[len(s.cleanUp)-1-i]()
	}
}

// A Call is a function with its inputs.
type Call struct {
	Name     string
	Function *program.Function
	// Inputs has the copies of each input: one, or as many as the greatest number.
	Inputs [][]program.Tensor
	// Replaces has an input of the same shape for some outputs, whose place these take.
	Replaces map[int]int
}

// Graph returns the graph of the call, and the place of each output. The first places are the inputs.
func (c Call) Graph() (g *device.Graph, outputs []int) {
	g = &device.Graph{}
	var args []device.Value
	copies := 1
	for i, shape := range c.Function.Inputs {
		args = append(args, g.Load(g.Place(device.Array{Shape: shape, Copies: len(c.Inputs[i])})))
		copies = max(copies, len(c.Inputs[i]))
	}
	for i, v := range g.Call(copies, c.Function, args...) {
		place, isReplaced := c.Replaces[i]
		if !isReplaced {
			place = g.Place(g.Values[v])
		}
		g.Store(place, v)
		outputs = append(outputs, place)
	}
	return g, outputs
}

// Case returns the case whose results are the outputs, with the copies along a first axis.
func (c Call) Case() Case {
	return Case{c.Name, func(ctx context.Context, d device.Device) (results []program.Tensor, err error) {
		g, outputs := c.Graph()
		plan, err := d.Compile(ctx, g, nil)
		if err != nil {
			return nil, err
		}
		s := &scope{Device: d, cleanUp: []func(){plan.Close}}
		defer s.close()
		var places []device.Buffer
		for i, a := range g.Places {
			data := make([]byte, a.Size())
			for k := 0; i < len(c.Inputs) && k < a.Copies; k++ {
				copy(data[k*a.Bytes():], c.Inputs[i][k].Data)
			}
			places = append(places, s.upload(data))
		}
		if s.err != nil {
			return nil, s.err
		}
		work, err := plan.Bind(places)
		if err != nil {
			return nil, err
		}
		defer work.Close()
		if err := work.Run(ctx, 0); err != nil {
			return nil, err
		}
		for i, place := range outputs {
			a := g.Places[place]
			results = append(results, program.NewTensor(a.Type.Of(append([]int{a.Copies}, a.Dims...)...)))
			d.Read(results[i].Data, places[place])
		}
		return results, d.Wait()
	}}
}
