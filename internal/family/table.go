package family

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/nn"
)

// Tensor is a row of the table that maps the tensors of a published model to dlnode's. The published tensor is transposed by Axes, cut
// along its last axis into equal parts, one for each of Ours, and reshaped.
type Tensor struct {
	Name string   `json:"name"`           // in an exported file
	Ours []string `json:"ours,omitempty"` // empty for a tensor that no layer uses; an export fills it with zeros
	Axes []int    `json:"axes,omitempty"` // as for numpy.transpose; empty keeps the order of the elements
	Head bool     `json:"head,omitempty"` // it belongs to a dense layer of the head, which may be new

	Shape []int  `json:"shape"`          // in the published file; nil until the table is matched, and for a tensor that the file lacks
	From  string `json:"from,omitempty"` // its name in the published file, if that is not Name
}

// The layouts of PyTorch, as values of Tensor.Axes.
var (
	linearAxes = []int{1, 0}       // [out, in] to [in, out]
	convAxes   = []int{2, 3, 1, 0} // [out, in, height, width] to [height, width, in, out]
)

// tensor adds a row to the table. If the published tensor has a row, it is fused from several layers, and gets another part.
func (n *network) tensor(published string, axes []int, ours ...string) {
	if i := slices.IndexFunc(n.Tensors, func(t Tensor) bool { return t.Name == published }); i >= 0 {
		n.Tensors[i].Ours = append(n.Tensors[i].Ours, ours...)
		return
	}
	n.Tensors = append(n.Tensors, Tensor{Name: published, Ours: ours, Axes: axes})
}

// linear adds the weight and the bias of a torch.nn.Linear.
func (n *network) linear(published, ours string) { n.linearWith(published, ours, true) }

// linearWith is linear for a module that may have no bias.
func (n *network) linearWith(published, ours string, bias bool) {
	n.tensor(published+".weight", linearAxes, ours+"/kernel")
	if bias {
		n.tensor(published+".bias", nil, ours+"/bias")
	}
}

// norm adds the weight and the bias of a normalization layer.
func (n *network) norm(published, ours string) {
	n.tensor(published+".weight", nil, ours+"/gamma")
	n.tensor(published+".bias", nil, ours+"/beta")
}

// unused adds tensors that no layer uses, but that the other framework expects if the published file has them.
func (n *network) unused(published ...string) {
	for _, name := range published {
		n.tensor(name, nil)
	}
}

// oldNames replaces the names that TensorFlow gave to the tensors of a normalization, and the prefix of a text model beside a vision part.
var oldNames = strings.NewReplacer(".gamma", ".weight", ".beta", ".bias", textPart, ".")

const textPart = ".language_model."

// match finds the tensors of the table in a file, and records those of the file that the table lacks.
func (m *Model) match(f tensorFile) error {
	plain := func(name string) string { return strings.TrimPrefix(oldNames.Replace(name), m.prefix) }
	left := map[string]weights.Tensor{}
	for _, t := range f.Tensors() {
		left[plain(t.Name)] = t
	}
	if head, ok := left[m.tied]; ok {
		delete(left, m.tied)
		name := plain(m.Tensors[0].Name)
		if table, both := left[name]; !both {
			left[name] = head
		} else if err := checkTied(f, table, head); err != nil {
			return err
		}
	}
	var table []Tensor
	var missing []string
	for _, t := range m.Tensors {
		found, ok := left[plain(t.Name)]
		delete(left, plain(t.Name))
		switch {
		case ok:
			t.Shape = append([]int{}, found.Shape...)
			if found.Name != t.Name {
				t.From = found.Name
			}
		case len(t.Ours) == 0:
			continue
		case !t.Head:
			missing = append(missing, t.Name)
		}
		table = append(table, t)
	}
	if missing != nil {
		return fmt.Errorf("tensors that %s requires are missing: %s", ConfigFile, field.FirstFew(missing))
	}
	m.Tensors, m.Dropped = table, nil
	if g, ok := f.(*ggufFile); ok {
		m.GGUFType = g.mainType()
	}
	for _, t := range f.Tensors() {
		if _, unused := left[plain(t.Name)]; unused && !slices.ContainsFunc(m.ignored, func(end string) bool { return strings.HasSuffix(t.Name, end) }) {
			m.Dropped = append(m.Dropped, t.Name)
		}
	}
	return nil
}

// parts returns the tensors of a model that the row consists of.
func (t Tensor) parts(model []checkpoint.Tensor) (parts []checkpoint.Tensor, err error) {
	for _, name := range t.Ours {
		part, ok := checkpoint.Find(model, name)
		if !ok {
			return nil, fmt.Errorf("%s: the model has no tensor %s", t.Name, name)
		}
		parts = append(parts, part)
	}
	return parts, nil
}

// columns returns the length of the last axis of a part, before it is reshaped. It fails unless the published shape fits the parts.
func (t Tensor) columns(parts []checkpoint.Tensor) (int, error) {
	if len(t.Shape) == 0 || len(t.Axes) > 0 && !isPermutation(t.Axes, len(t.Shape)) {
		return 0, fmt.Errorf("%s has the shape %v (want %d axes)", t.Name, t.Shape, max(1, len(t.Axes)))
	}
	shape := reorder(t.Shape, t.Axes)
	last := &shape[len(shape)-1]
	whole := *last%len(parts) == 0
	*last /= len(parts)
	for _, p := range parts {
		if !whole || !regroups(shape, p.Shape) {
			return 0, fmt.Errorf("%s has the shape %v, which does not fit %s of shape %v (do the weights belong to this %s?)", t.Name, t.Shape, p.Name, p.Shape, ConfigFile)
		}
	}
	return *last, nil
}

// checkShapes returns an error unless the published tensors of a table fit a network. It allocates no weights, so
// config.json cannot claim more memory than the file has tensors for.
func checkShapes(table []Tensor, net *nn.Model) error {
	var shapes []checkpoint.Tensor
	for _, t := range net.Tensors() {
		shapes = append(shapes, checkpoint.Tensor{Name: t.Name, Shape: t.Shape})
	}
	for _, t := range table {
		parts, err := t.parts(shapes)
		if len(parts) > 0 {
			_, err = t.columns(parts)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// source returns the tensor's name in the published file.
func (t Tensor) source() string { return cmp.Or(t.From, t.Name) }

// find returns the row's tensor in the file that the table was matched with.
func (t Tensor) find(f tensorFile) (weights.Tensor, error) {
	source, ok := f.Find(t.source())
	if !ok || !slices.Equal(source.Shape, t.Shape) {
		return source, errors.New("the file has changed since its settings were read")
	}
	return source, nil
}

// read copies the row's tensor from a file to the tensors of a model. They are either all float32, or have the dtype of the file.
func (t Tensor) read(f tensorFile, model []checkpoint.Tensor, b *buffers) error {
	source, err := t.find(f)
	if err != nil {
		return err
	}
	parts, err := t.parts(model)
	if err != nil {
		return err
	}
	columns, err := t.columns(parts)
	if err != nil {
		return err
	}
	if parts[0].Values().Quantized() {
		return f.(*ggufFile).readBlocks(t, parts)
	}
	if parts[0].Half.Bits != nil {
		return readParts(t, columns, func(i int) []uint16 { return parts[i].Half.Bits }, &b.narrow, func(x []uint16) error { return f.ReadBits(x, source) })
	}
	return readParts(t, columns, func(i int) []float32 { return parts[i].Data }, &b.wide, func(x []float32) error { return f.ReadInto(x, source) })
}

// buffers grow to the size of the largest tensor that is rearranged.
type buffers struct {
	wide   [2][]float32
	narrow [2][]uint16
}

// readParts fills the parts of a row, given a function that reads its published tensor.
func readParts[T float32 | uint16](t Tensor, columns int, part func(i int) []T, buffers *[2][]T, read func([]T) error) error {
	count, size := len(t.Ours), ndarray.Size(t.Shape)
	if count == 1 && len(t.Axes) == 0 {
		return read(part(0))
	}
	buffers[0] = slices.Grow(buffers[0][:0], size)[:size]
	if err := read(buffers[0]); err != nil {
		return err
	}
	if count == 1 && slices.Equal(t.Axes, linearAxes) {
		transpose(part(0), buffers[0], t.Shape, t.Axes)
		return nil
	}
	buffers[1] = slices.Grow(buffers[1][:0], size)
	x := transpose(buffers[1], buffers[0], t.Shape, t.Axes)
	for i := range len(x) / columns {
		copy(part(i % count)[i/count*columns:], x[i*columns:][:columns])
	}
	return nil
}

// published is the inverse of read: it returns the row's tensor from the tensors of a model.
func (t Tensor) published(model []checkpoint.Tensor) (checkpoint.Tensor, error) {
	parts, err := t.parts(model)
	if err != nil {
		return checkpoint.Tensor{}, err
	}
	if len(parts) == 0 {
		return t.zeros(model)
	}
	if v := parts[0].Values(); len(parts) == 1 && v.Blocks.Rows > 0 && slices.Equal(t.Axes, linearAxes) && v.Len() == ndarray.Size(t.Shape) {
		v.Blocks.Rows = 0 // the blocks are in the published order, which saves a copy of a large head
		return checkpoint.Tensor{Name: t.Name, Shape: t.Shape}.With(v).Widened(), nil
	}
	for i, p := range parts {
		parts[i] = p.Widened()
	}
	back := inverse(t.Axes)
	if t.Head {
		t.Shape = reorder(parts[0].Shape, back)
	}
	columns, err := t.columns(parts)
	if err != nil {
		return checkpoint.Tensor{}, err
	}
	x := parts[0].Data
	if len(parts) > 1 {
		x = make([]float32, 0, ndarray.Size(t.Shape))
		for i := range cap(x) / columns {
			x = append(x, parts[i%len(parts)].Data[i/len(parts)*columns:][:columns]...)
		}
	}
	if len(back) > 0 {
		x = transpose(nil, x, reorder(t.Shape, t.Axes), back)
	}
	return checkpoint.Tensor{Name: t.Name, Shape: t.Shape, Data: x}, nil
}

// zeros returns the tensor of a row that no layer uses. No weights vouch for its shape, which a checkpoint only
// declares, so it may be no larger than the whole model.
func (t Tensor) zeros(model []checkpoint.Tensor) (checkpoint.Tensor, error) {
	most := 0
	for _, x := range model {
		most += x.Values().Len()
	}
	n, err := safetensors.Elements(t.Shape, 4)
	if err != nil || n > most {
		const text = "the unused tensor %s has the shape %v, and the limit is the size of the model, %d elements"
		return checkpoint.Tensor{}, fmt.Errorf(text, t.Name, t.Shape, most)
	}
	return checkpoint.Tensor{Name: t.Name, Shape: t.Shape, Data: make([]float32, n)}, nil
}

// regroups reports whether one shape results from the other by merging adjacent axes.
func regroups(a, b []int) bool {
	merges := func(coarse, fine []int) bool {
		for i, j := 0, 0; i < len(coarse); i++ {
			for j < len(fine) && ndarray.Size(fine[:j]) < ndarray.Size(coarse[:i+1]) {
				j++
			}
			if ndarray.Size(fine[:j]) != ndarray.Size(coarse[:i+1]) {
				return false
			}
		}
		return true
	}
	return ndarray.Size(a) == ndarray.Size(b) && (merges(a, b) || merges(b, a))
}

func isPermutation(axes []int, n int) bool {
	sorted := slices.Compact(slices.Sorted(slices.Values(axes)))
	return len(axes) == n && len(sorted) == n && sorted[0] == 0 && sorted[n-1] == n-1
}

// reorder returns a copy of values in the order of axes, or in their own order if there are no axes.
func reorder(values, axes []int) []int {
	out := slices.Clone(values)
	for i, axis := range axes {
		out[i] = values[axis]
	}
	return out
}

// inverse returns the permutation that undoes axes.
func inverse(axes []int) []int {
	back := make([]int, len(axes))
	for i := range back {
		back[i] = slices.Index(axes, i)
	}
	return back
}

// transpose is numpy.transpose for a row-major array. It returns x if there are no axes. A matrix is written to buffer, if that is not nil.
func transpose[T float32 | uint16](buffer, x []T, shape, axes []int) []T {
	switch {
	case len(axes) == 0:
		return x
	case slices.Equal(axes, linearAxes):
		out := slices.Grow(buffer[:0], len(x))[:len(x)]
		if wide, ok := any(x).([]float32); ok {
			kernel.Transpose(any(out).([]float32), wide, shape[1])
		} else {
			ndarray.Transpose(out, x, shape[1])
		}
		return out
	}
	return ndarray.Permute(x, shape, axes...)
}
