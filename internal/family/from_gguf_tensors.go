package family

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/gguf"
	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/internal/interop/weights"
)

// ggufFile is a [tensorFile] that has the tensors of a GGUF file under their published names, and in their published layouts.
type ggufFile struct {
	*gguf.Reader
	ggufImport
	configJSON []byte
	layoutOf   func(gguf.Entry) ggufLayout

	published []weights.Tensor
	stored    map[string]gguf.Entry // by the published names
	doubts    []string              // about settings that were ignored
}

// ggufLayout converts one GGUF tensor back to its published shape, values and order. The zero value changes nothing.
type ggufLayout struct {
	shape []int                 // the published shape, if it differs
	value func(float32) float32 // returns the published element

	// Each span of elements ends with count parts of size elements, and part i is published at place(i).
	span, count, size int
	place             func(i int) int
}

// fits reports whether the parts lie within a tensor.
func (l ggufLayout) fits(e gguf.Entry) bool {
	return l.place == nil || l.span > 0 && l.size > 0 && ndarray.Size(e.Shape)%l.span == 0 && l.count <= l.span/l.size
}

// reorder moves the parts to their published places. Parts of quantized values must consist of whole blocks.
func (l ggufLayout) reorder(v floats.Values) {
	if l.place == nil {
		return
	}
	parts := floats.Make(v.Type(), l.count*l.size)
	for first := l.span - parts.Len(); first < v.Len(); first += l.span {
		v.Slice(first, first+parts.Len()).CopyTo(parts)
		for i := range l.count {
			to := first + l.place(i)*l.size
			parts.Slice(i*l.size, (i+1)*l.size).CopyTo(v.Slice(to, to+l.size))
		}
	}
}

// openGGUFFile fails unless the file has exactly the tensors that its settings require, apart from a vision part.
// version is that of the numerics.
func openGGUFFile(path string, version int) (*ggufFile, error) {
	r, err := gguf.Open(path)
	if err != nil {
		return nil, err
	}
	f, err := newGGUFFile(r, version)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), r.Close())
	}
	return f, nil
}

func newGGUFFile(r *gguf.Reader, version int) (f *ggufFile, err error) {
	f = &ggufFile{Reader: r, stored: map[string]gguf.Entry{}, layoutOf: func(gguf.Entry) ggufLayout { return ggufLayout{} }}
	if f.configJSON, err = f.config(version); err != nil {
		return nil, err
	}
	return f, f.rename()
}

// rename finds the tensor for each row of the family's table.
func (f *ggufFile) rename() error {
	m, err := FromConfig(f.configJSON, Options{})
	if err != nil {
		return err
	}
	used := map[string]bool{divisorsName: m.gguf.hasDivisors()}
	var missing, unknown []string
	for _, t := range m.Tensors {
		names, err := m.gguf.names(t.Name, m.prefix)
		if err != nil {
			return err
		}
		e, ok := f.entry(names[0])
		if !ok {
			missing = append(missing, names[0])
			continue
		}
		layout := f.layoutOf(e)
		if !layout.fits(e) {
			return fmt.Errorf("the tensor %s of shape %v does not fit the number and the size of the heads", e.Name, e.Shape)
		}
		p := weights.Tensor{Name: t.Name, Shape: e.Shape, Type: string(e.Type)}
		if layout.shape != nil {
			p.Shape = layout.shape
		} else if f.isTransposed(e) {
			p.Shape = reorder(e.Shape, linearAxes)
		} else if len(e.Shape) > 1 && e.Type == floats.BF16 {
			p.Type = ndarray.BFloat16.Name
		} else if len(e.Shape) > 1 && e.Type == floats.F16 {
			p.Type = ndarray.Float16.Name
		}
		f.published, f.stored[t.Name], used[e.Name] = append(f.published, p), e, true
	}
	for _, e := range f.Reader.Tensors {
		if !used[e.Name] && !isVision(e) {
			unknown = append(unknown, e.Name)
		}
	}
	if unknown != nil {
		return fmt.Errorf("these tensors are not supported in the architecture %s: %s", m.gguf.name, field.FirstFew(unknown))
	} else if missing != nil {
		return fmt.Errorf("these tensors are missing: %s", field.FirstFew(missing))
	}
	return nil
}

// isVision reports whether a tensor belongs to a vision encoder or its projector, which Ollama stores with the language model.
func isVision(e gguf.Entry) bool {
	return strings.HasPrefix(e.Name, "v.") || strings.HasPrefix(e.Name, "mm.")
}

func (f *ggufFile) isTransposed(e gguf.Entry) bool {
	return f.transposed && len(e.Shape) == 2 && strings.HasPrefix(e.Name, "blk.")
}

// entry returns a tensor by its name in the file.
func (f *ggufFile) entry(name string) (gguf.Entry, bool) {
	if i := slices.IndexFunc(f.Reader.Tensors, func(e gguf.Entry) bool { return e.Name == name }); i >= 0 {
		return f.Reader.Tensors[i], true
	}
	return gguf.Entry{}, false
}

// drop removes the tensors that fulfil a condition.
func (f *ggufFile) drop(condition func(gguf.Entry) bool) {
	f.Reader.Tensors = slices.DeleteFunc(f.Reader.Tensors, condition)
}

func (f *ggufFile) has(name string) bool {
	_, ok := f.entry(name)
	return ok
}

// mainType returns the type that most weights have.
func (f *ggufFile) mainType() (main floats.Type) {
	counts := map[floats.Type]int{}
	for _, e := range f.Reader.Tensors {
		if !isVision(e) {
			counts[e.Type] += ndarray.Size(e.Shape)
		}
		if counts[e.Type] > counts[main] {
			main = e.Type
		}
	}
	return main
}

// weightBytes returns the mean size of a weight.
func (f *ggufFile) weightBytes() float64 {
	var size, n int64
	for _, e := range f.stored {
		elements := int64(ndarray.Size(e.Shape))
		n += elements
		if e.Type.Holds(f.layoutOf(e).size) {
			size += e.Size()
		} else { // see quantizedType
			size += 4 * elements
		}
	}
	return float64(size) / float64(n)
}

func (f *ggufFile) Tensors() []weights.Tensor { return f.published }

func (f *ggufFile) Find(name string) (weights.Tensor, bool) {
	if i := slices.IndexFunc(f.published, func(t weights.Tensor) bool { return t.Name == name }); i >= 0 {
		return f.published[i], true
	}
	return weights.Tensor{}, false
}

func (f *ggufFile) Read(t weights.Tensor) ([]float32, error) {
	x := make([]float32, t.Elements())
	return x, f.ReadInto(x, t)
}

func (f *ggufFile) ReadInto(dst []float32, t weights.Tensor) error {
	e := f.stored[t.Name]
	v := floats.Make(e.Type, len(dst))
	if err := readPart(v, e, 0, 1); err != nil {
		return err
	}
	if f.isTransposed(e) {
		transpose(dst, v.As(floats.F32).Float32, e.Shape, linearAxes)
	} else {
		v.Copy(dst, 0)
	}
	layout := f.layoutOf(e)
	layout.reorder(floats.Values{Float32: dst})
	if layout.value == nil {
		return nil
	}
	for i, x := range dst {
		dst[i] = layout.value(x)
	}
	if !isFinite(floats.Values{Float32: dst}) {
		return fmt.Errorf("tensor %s: the file is corrupt: it has a weight that is out of range", e.Name)
	}
	return nil
}

func (f *ggufFile) ReadBits(dst []uint16, t weights.Tensor) error {
	e := f.stored[t.Name]
	v := floats.Values{Half: kernel.Half{Bits: dst, Float16: e.Type == floats.F16}}
	err := readPart(v, e, 0, 1)
	f.layoutOf(e).reorder(v)
	return err
}

// quantizedType returns the quantized type in which the tensors of a table row can keep the file's blocks, or "" if
// they must be decoded.
func (f *ggufFile) quantizedType(t Tensor) floats.Type {
	e := f.stored[t.source()]
	switch layout := f.layoutOf(e); {
	case !e.Type.Quantized() || len(e.Shape) != 2 || layout.shape != nil:
		return ""
	case !e.Type.Holds(layout.size): // a block would span parts that are not adjacent in the published layout
		return ""
	case f.isTransposed(e) || len(t.Axes) > 0: // a kernel, each of whose parts is a range of the file's rows
		return e.Type.ByColumns(e.Shape[1])
	}
	return e.Type
}

// readBlocks fills the tensors of a table row, whose type is its quantizedType, with the file's blocks.
func (f *ggufFile) readBlocks(t Tensor, parts []checkpoint.Tensor) error {
	e := f.stored[t.source()]
	for i, p := range parts {
		if err := readPart(p.Values(), e, i, len(parts)); err != nil {
			return err
		}
		f.layoutOf(e).reorder(p.Values())
	}
	return nil
}

// readPart divides a tensor's rows into equal parts, and reads the i-th part without decoding it.
func readPart(dst floats.Values, e gguf.Entry, i, parts int) error {
	if err := dst.Read(e.Part(i, parts)); err != nil {
		return fmt.Errorf("tensor %s: %w", e.Name, err)
	}
	if !isFinite(dst) {
		return fmt.Errorf("tensor %s: the file is corrupt: it has a weight that is not finite", e.Name)
	}
	return nil
}

func isFinite(v floats.Values) bool {
	if v.Quantized() {
		return v.Blocks.Finite()
	}
	chunk := make([]float32, v.DecodeLen())
	for at := 0; at < v.Len(); at += len(chunk) {
		chunk = chunk[:min(len(chunk), v.Len()-at)]
		v.Copy(chunk, at)
		if slices.ContainsFunc(chunk, func(x float32) bool { return !(math.Abs(float64(x)) <= math.MaxFloat32) }) {
			return false
		}
	}
	return true
}
