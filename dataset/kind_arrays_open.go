package dataset

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/dlnode/dlnode/internal/data/arrays"
	"github.com/dlnode/dlnode/internal/data/pack"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// mappedArrayBytes limits the files that are mapped. They are faster to read, but count as memory of the process.
const mappedArrayBytes = 256 << 20

func (a *Arrays) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	d := &arraySamples{}
	if err = d.openColumns(a, env); err == nil {
		d.describe(a)
		err = d.index(ctx)
	}
	if err != nil {
		return nil, nil, errors.Join(err, d.close())
	}
	return d, nil, nil
}

// openColumns opens all files, and reads the weights.
func (d *arraySamples) openColumns(a *Arrays, env Env) error {
	for _, t := range a.Targets {
		d.columns = append(d.columns, arrayColumn{name: t.Name, scale: 1, classes: t.Classes})
	}
	for _, in := range a.Inputs {
		d.columns = append(d.columns, arrayColumn{name: in.Name, scale: in.divisor(), nonfinite: a.AllowNonfinite})
	}
	if err := d.addSplit(env.at(a.Path), a.SampleWeight); err != nil {
		return err
	}
	d.training = d.samples
	if a.Validation == "" {
		return nil
	}
	return d.addSplit(env.at(a.Validation), a.SampleWeight)
}

// addSplit appends the samples in a directory. weights names an array, or is "".
func (d *arraySamples) addSplit(dir, weights string) error {
	if info, err := os.Stat(dir); err != nil {
		return err
	} else if !info.IsDir() {
		return fmt.Errorf("%s is not a directory of .npy files (an .npz file can be unzipped to one)", dir)
	}
	split := len(d.columns[0].files)
	for k := range d.columns {
		c := &d.columns[k]
		f, err := arrays.OpenFile(filepath.Join(dir, c.name+".npy"))
		if err != nil {
			return err
		}
		f.Nonfinite = c.nonfinite
		c.files = append(c.files, f)
		d.mappedBytes += f.Map(mappedArrayBytes - d.mappedBytes)
		if err := sameRows(&f.Header, &d.columns[0].files[split].Header); err != nil {
			return err
		}
		if own := rowShape(&f.Header); !slices.Equal(own, c.shape()) {
			return fmt.Errorf("%s: rows of shape %v, but those of %s have %v", f.Name, own, c.files[0].Name, c.shape())
		}
	}
	first := &d.columns[0].files[split].Header
	d.samples += first.Shape[0]
	if err := d.checkMemory(dir); err != nil {
		return err
	}
	if weights == "" {
		return nil
	}
	return d.addWeights(filepath.Join(dir, weights+".npy"), first)
}

// checkMemory returns an error if the index of the samples so far, or the buffers for their rows, would not fit.
func (d *arraySamples) checkMemory(dir string) error {
	const (
		sampleBytes = 32 // its ID, checksum and weight, with a copy while the weights are read
		valueBytes  = 20 // in the buffers of one thread
	)
	needed := sampleBytes * int64(d.samples)
	for _, c := range d.columns {
		needed += valueBytes * int64(c.files[0].Width()) * int64(runtime.GOMAXPROCS(0))
	}
	if err := memlimit.CheckMore(needed); err != nil {
		err.What, err.Remedy = "reading the arrays in "+dir, "use fewer or smaller samples, or more memory"
		return err
	}
	return nil
}

// addWeights appends the weights of the rows of another array.
func (d *arraySamples) addWeights(path string, other *arrays.Header) error {
	f, err := arrays.OpenFile(path)
	if err != nil {
		return err
	}
	defer f.Close() // only read from
	if f.Width() != 1 {
		return fmt.Errorf("%s: shape %v, expected one weight for each sample", path, f.Shape)
	}
	if err := sameRows(&f.Header, other); err != nil {
		return err
	}
	rows, err := f.Rows(0, f.Shape[0], new([]byte))
	if err != nil {
		return err
	}
	weights := make([]float32, f.Shape[0])
	for i := range weights {
		if err := f.Convert(weights[i:i+1], rows[i*f.RowBytes():], 1); err != nil {
			return fmt.Errorf("%s: row %d: %w", path, i, err)
		}
		if weights[i] < 0 {
			return fmt.Errorf("%s: row %d: the weight is %v, want at least 0", path, i, weights[i])
		}
	}
	d.weights = append(d.weights, weights...)
	return nil
}

// sameRows returns an error if an array has another number of rows than the first.
func sameRows(h, first *arrays.Header) error {
	if h.Shape[0] != first.Shape[0] {
		return fmt.Errorf("%s: %d rows, but %s has %d", h.Name, h.Shape[0], first.Name, first.Shape[0])
	}
	return nil
}

// rowShape returns the shape of a row, which has at least one axis.
func rowShape(h *arrays.Header) []int {
	if len(h.Shape) == 1 {
		return []int{1}
	}
	return h.Shape[1:]
}

// describe sets the shapes of the samples and the layout of their records.
func (d *arraySamples) describe(a *Arrays) {
	var labels []Label
	for _, c := range d.columns[:len(a.Targets)] {
		n := c.files[0].Width()
		labels = append(labels, Label{Name: c.name, Len: n, Classes: c.classes, Sequence: c.classes > 0 && n > 1})
	}
	info := Info{Name: a.Kind()}.ForOutputs(labels)
	for k := len(a.Targets); k < len(d.columns); k++ {
		c := &d.columns[k]
		c.keepsBytes = !slices.ContainsFunc(c.files, func(f *arrays.File) bool { return !f.HasBytes() })
		byteScale := 0.0
		if c.keepsBytes {
			byteScale = c.scale
		}
		d.meta.ByteScales = append(d.meta.ByteScales, byteScale)
		info.Inputs = append(info.Inputs, Part{c.name, c.shape()})
		d.width += c.files[0].Width()
	}
	info.Input = []int{d.width}
	if len(info.Inputs) == 1 {
		info.Input = info.Inputs[0].Shape
	}
	d.meta.Encoding, d.meta.Info, d.meta.Nonfinite = inArrays, info, a.AllowNonfinite
}

// index makes the only pass over the files. It checks all values, and computes the checksums of the records and of
// the blocks that other nodes can ask for.
func (d *arraySamples) index(ctx context.Context) (err error) {
	if d.recordBytes, err = d.meta.payload(); err != nil {
		return err
	}
	d.buffers.New = func() any {
		values := make([]float32, max(d.width, d.meta.Info.Target))
		return &arrayBuffers{record: make([]byte, d.recordBytes), values: values}
	}
	_, records := packedForm(d)
	if records.Meta, err = json.Marshal(d.meta); err != nil {
		return err
	}
	d.checksums = make([]uint32, d.samples)
	if d.pack, err = pack.NewVirtual(ctx, pack.Layout{Payload: d.recordBytes}, records); err != nil {
		return err
	}
	d.digest = d.meta.fingerprintOfBlocks(d.pack.Index())
	return nil
}
