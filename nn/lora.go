package nn

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Lora configures low-rank adaptation (LoRA, Hu et al. 2022), similar to enable_lora in Keras Hub. All weights of the model are
// frozen, and a trainable low-rank adapter is added to selected layers. A layer with a kernel W of shape [inputs, units] then
// computes:
//
//	y = x·W + b + alpha/rank · (x·A)·B     A [inputs, rank], B [rank, units]
//
// B starts as zeros, so the adapters initially have no effect. A and B are the tensors lora_kernel_a and lora_kernel_b.
type Lora struct {
	// The rank of the adapters, at least 1.
	Rank int `yaml:"rank" json:"rank"`
	// Scaling factor: the output of an adapter is multiplied by alpha/rank. If 0, Alpha is set to Rank.
	Alpha float64 `yaml:"alpha,omitempty" json:"alpha,omitempty"`
	// The dropout rate of each adapter's input, in [0, 1), as lora_dropout in PEFT. The frozen layers get their whole input. With
	// dropout, a prefix that chats share is computed for each of them.
	Dropout float64 `yaml:"dropout,later,omitempty" json:"dropout,omitempty"`
	// The layers to add adapters to, specified by their full name or its last component; * is a wildcard. The projections in an
	// attention layer are named "query", "key", "value" and "attention_output". Defaults to all query and value projections, as in
	// Keras Hub.
	Layers []string `yaml:"layers,omitempty" json:"layers,omitempty"`
	// Names of layers that stay fully trainable, such as a new classification head.
	Trainable []string `yaml:"trainable,omitempty" json:"trainable,omitempty"`
	// IDs of tokens whose embeddings are trained, as in PEFT, such as the chat template's tokens, which a base model has never seen.
	// The rest of the embedding matrix stays frozen. The same tokens are trained in the output projection, whether it is tied or not.
	// The changes are stored in tensors named lora_kernel_tokens, with one row per token.
	TrainableTokenIndices []int `yaml:"trainable_token_indices,later,omitempty" json:"trainable_token_indices,omitempty"`
}

// targets returns Layers or their default.
func (l *Lora) targets() []string {
	if len(l.Layers) == 0 {
		return []string{"query", "value"}
	}
	return l.Layers
}

// Validate returns one error per invalid field, joined by errors.Join.
func (l *Lora) Validate() error {
	ids := slices.Compact(slices.Sorted(slices.Values(l.TrainableTokenIndices)))
	return errors.Join(Adapted{l.Rank, l.Alpha}.validate(""), checkFraction("dropout", l.Dropout),
		field.Check(len(ids) == len(l.TrainableTokenIndices) && (len(ids) == 0 || ids[0] >= 0), "trainable_token_indices", l.TrainableTokenIndices, "distinct token IDs"),
		field.Check(l.Rank != 0, "rank", l.Rank, "at least 1"),
		checkPatterns("layers", l.Layers), checkPatterns("trainable", l.Trainable))
}

func checkPatterns(name string, patterns []string) error {
	for _, p := range patterns {
		if _, err := path.Match(p, ""); err != nil || p == "" {
			return field.Check(false, name, p, "a layer name, in which * is a wildcard")
		}
	}
	return nil
}

// matches reports whether a pattern matches a layer's full name or its last part.
func matches(pattern, layer string) bool {
	whole, _ := path.Match(pattern, layer)
	last, _ := path.Match(pattern, layer[strings.LastIndexByte(layer, '/')+1:])
	return whole || last
}

// freeze freezes all layers except those listed in Trainable.
func (l *Lora) freeze(layers []namedLayer) error {
	used := make([]bool, len(l.Trainable))
	l.freezeUnused(layers, used)
	if i := slices.Index(used, false); i >= 0 {
		return field.Check(false, "lora.trainable", l.Trainable[i], "the name of a layer")
	}
	return nil
}

func (l *Lora) freezeUnused(layers []namedLayer, used []bool) {
	for i := range layers {
		learns := false
		for j, p := range l.Trainable {
			if matches(p, layers[i].name) {
				learns, used[j] = true, true
			}
		}
		if !learns {
			layers[i].frozen = true
			for _, part := range layers[i].parts {
				l.freezeUnused(part, used)
			}
		}
	}
}

// checkAdapters returns an error if a pattern in Lora.Layers matches no layer. It is called after all layers are added.
func (b *builder) checkAdapters() error {
	if b.lora == nil {
		return nil
	}
	if ids := b.lora.TrainableTokenIndices; len(ids) > 0 && !slices.ContainsFunc(b.m.adapted, func(t adapted) bool { return t.rank == 0 }) {
		return field.Check(false, "lora.trainable_token_indices", ids, "none, since the model has no frozen token embedding")
	}
	for _, p := range b.lora.targets() {
		if !slices.ContainsFunc(b.adaptable, func(name string) bool { return matches(p, name) }) {
			var last []string
			for _, name := range b.adaptable {
				last = append(last, name[strings.LastIndexByte(name, '/')+1:])
			}
			slices.Sort(last)
			return field.Check(false, "lora.layers", p, "names of dense layers, convolutions or attention projections: %s", field.Either(slices.Compact(last)))
		}
	}
	return nil
}

// Adapted holds the fields of a layer that supports its own LoRA adapter: see [Lora].
type Adapted struct {
	LoraRank  int     `yaml:"lora_rank,later,omitempty" json:"lora_rank,omitempty"`   // rank of a LoRA adapter, which is trained while the layer's own weights stay frozen; 0 means no adapter
	LoraAlpha float64 `yaml:"lora_alpha,later,omitempty" json:"lora_alpha,omitempty"` // scaling factor: the adapter's output is multiplied by lora_alpha/lora_rank; if 0, lora_alpha is set to lora_rank
}

func (a Adapted) adapted() bool { return a.LoraRank > 0 }

// validate checks the fields, which have a prefix in a layer.
func (a Adapted) validate(prefix string) error {
	return errors.Join(field.Between(prefix+"rank", a.LoraRank, 0, maxUnits),
		field.Check(a.LoraAlpha >= 0 && float32(a.LoraAlpha) <= maxAlpha, prefix+"alpha", a.LoraAlpha, "a number above 0, or 0 for the rank"))
}

const maxAlpha = 1e6

// isAdapted reports whether a layer has its own adapter, which freezes its weights.
func isAdapted(l LayerSpec) bool {
	a, ok := l.(interface{ adapted() bool })
	return ok && a.adapted()
}

// adapter is y += scale·(x·A)·B beside a product x·W whose W is frozen.
//
//	x [rows, in]   A [in, rank]   B [rank, units]   y [rows, units], a part of wider rows
type adapter struct {
	a, b      Tensor
	in, units int
	rank      int // 0: there is none
	scale     float32
	drop      dropout // of x; width 0: none

	low []float32 // scale·x·A [rows, rank]
}

// adapt returns the adapter, if any, of the current layer's kernel with in inputs. own holds the layer's own LoRA fields.
func (b *builder) adapt(own Adapted, kernel Tensor, in int) (adapter, error) {
	a, err := b.adaptWithoutDropout(own, kernel, in)
	if a.rank > 0 && b.dropsAdapterInputs() {
		a.drop = newDropout(b.lora.Dropout, b.width, b.draw())
		a.drop.time = b.time()
	}
	return a, err
}

// adaptWithoutDropout is adapt for a layer that applies the adapter's dropout itself.
func (b *builder) adaptWithoutDropout(own Adapted, kernel Tensor, in int) (adapter, error) {
	name := b.name
	b.adaptable = append(b.adaptable, name)
	if l := b.lora; l != nil && slices.ContainsFunc(l.targets(), func(p string) bool { return matches(p, name) }) {
		if !b.frozen {
			return adapter{}, fmt.Errorf("%s is trainable, so it needs no adapter (list it in lora.layers or in lora.trainable, not in both)", name)
		}
		own = Adapted{l.Rank, l.Alpha}
	}
	if own.LoraRank == 0 {
		return adapter{}, nil
	}
	defer func(frozen bool) { b.frozen = frozen }(b.frozen)
	b.frozen = false
	units := kernel.Len / in
	o := adapter{in: in, units: units, rank: own.LoraRank, scale: 1}
	if own.LoraAlpha > 0 {
		o.scale = float32(own.LoraAlpha / float64(own.LoraRank))
	}
	initializer := adapterUniform
	if numerics.HeUniformAdapters.In(b.numerics) {
		initializer = "he_uniform"
	}
	var err error
	if o.a, err = b.tensor(loraA, initializer, in, o.rank); err == nil {
		o.b, err = b.tensor(loraB, "zeros", o.rank, units)
	}
	if b.reused == nil {
		b.m.adapted = append(b.m.adapted, adapted{adapter: o, kernel: kernel})
	}
	return o, err
}

// adapted is a low-rank adapter or a token adapter, and the kernel or table that it belongs to.
type adapted struct {
	adapter
	tokens     tokenAdapter
	kernel     Tensor
	transposed bool // a token is a column of the kernel
}

// HasAdapters reports whether the model has LoRA adapters: see [Lora].
func (m *Model) HasAdapters() bool { return len(m.adapted) > 0 }

// MergeAdapters merges the adapters into their kernels and zeroes them. The model's output is unchanged, up to rounding.
func (m *Model) MergeAdapters(params []float32) {
	for _, t := range m.adapted {
		if t.kernel.held != nil {
			t.kernel.held.widen(t.kernel.Len)
		}
		t.merge(params, t.kernel.of(params))
		clear(t.b.of(params))
		clear(t.tokens.delta.of(params))
	}
}

// MergeAdapter adds the adapters of the named tensor, if it has any, to values, a copy of that tensor.
func (m *Model) MergeAdapter(name string, params, values []float32) {
	for _, t := range m.adapted {
		if t.kernel.Name == name {
			t.merge(params, values)
		}
	}
}

func (t *adapted) merge(params, w []float32) {
	t.tokens.merge(params, w, t.transposed)
	a, b := t.a.of(params), t.b.of(params)
	for i := range t.in {
		for j := range t.units {
			sum := 0.0
			for k, x := range a[i*t.rank:][:t.rank] {
				sum += float64(float64(x) * float64(b[k*t.units+j]))
			}
			at := i*t.units + j
			w[at] = float32(float64(w[at]) + float64(float64(t.scale)*sum))
		}
	}
}

// The names of an adapter's tensors, as in Keras.
const (
	loraA = "lora_kernel_a"
	loraB = "lora_kernel_b"
)

// flops returns the operations for the given number of rows.
func (a *adapter) flops(rows int) int64 { return 2 * int64(rows) * int64(a.rank) * int64(a.in+a.units) }

// bind allocates buffers for up to the given number of rows.
func (a *adapter) bind(mem *arena, rows int) {
	if a.drop.width > 0 {
		a.bindDropout(mem, rows)
	}
	rows = mem.fill.of(rows)
	a.low = mem.take(rows * a.rank)
	mem.share(rows * a.rank)
}

// adapterPass holds the operands of an adapter for some rows. In a backward pass, y is the gradient of the output.
type adapterPass struct {
	*adapter
	x, y, dx []float32
	kept     []float32 // the rows of adapter.low
	rows     int
	stride   int // between the rows of y
}

// division returns how a loop that reads x and y once is divided among threads. Each of its products is too short to
// share on its own.
func (a adapterPass) division(w *Workspace) kernel.Division {
	n := a.rows * (a.in + a.units)
	return w.scratch.Dynamic(kernel.PassCost(n) + kernel.Cost(n*a.rank)).Coarse()
}

// forward adds to y, whose rows are stride apart.
func (a *adapter) forward(w *Workspace, rows int, x, y []float32, stride int) {
	if a.rank == 0 {
		return
	}
	pass := adapterPass{adapter: a, x: a.input(w, x), y: y, kept: a.low, rows: rows, stride: stride}
	divide(w, pass.division(w), rows, pass, nil, nil, func(a adapterPass, p part) {
		rows, low := p.hi-p.lo, p.rows(a.kept, a.rank)
		kernel.GemmLowRank(p.s, false, false, rows, a.rank, a.in, a.x[p.lo*a.in:], a.in, a.a.of(p.w.params), a.rank, low, a.rank, false)
		a.scaled(low)
		kernel.GemmLowRank(p.s, false, false, rows, a.units, a.rank, low, a.rank, a.b.of(p.w.params), a.units, a.y[p.lo*a.stride:], a.stride, true)
	})
}

// backward writes the gradients of A and B for each microbatch, and adds the gradient of x to dx, unless dx is nil. mask is that of the rows.
func (a *adapter) backward(w *Workspace, mask int, x, dy []float32, stride int, dx []float32) {
	if a.rank == 0 {
		return
	}
	input, dInput, masked := a.input(w, x), dx, a.drops(w) && dx != nil
	if masked {
		_, dInput = a.dropBuffers(w, len(x))
		clear(dInput)
	}
	for r := range w.microbatches(mask, len(x)/a.in) {
		a.backwardRows(w, r, input, dy, stride, dInput)
	}
	if masked {
		a.drop.drop(w, dInput, dInput)
		w.apply2(kernel.Add, dx, dx, dInput)
	}
}

// backwardRows is backward for the rows of one microbatch, after dropout.
func (a *adapter) backwardRows(w *Workspace, r interval, x, dy []float32, stride int, dx []float32) {
	pass := adapterPass{adapter: a, x: x[r.lo*a.in:], y: dy[r.lo*stride:], kept: a.low[r.lo*a.rank:], rows: r.len(), stride: stride}
	if dx != nil {
		pass.dx = dx[r.lo*a.in:]
	}
	d, low := pass.division(w), w.work[:r.len()*a.rank]
	divide(w, d, r.len(), pass, low, nil, adapterPass.inputGradient)
	divide(w, d, columnGroups(a.units)+columnGroups(a.in), pass, nil, low, adapterPass.weightGradients)
}

// inputGradient sets some rows of dst to the gradient of x·A, and adds the gradient of x to dx.
func (a adapterPass) inputGradient(p part) {
	rows, low := p.hi-p.lo, p.rows(p.dst, a.rank)
	kernel.GemmLowRank(p.s, false, true, rows, a.rank, a.units, a.y[p.lo*a.stride:], a.stride, a.b.of(p.w.params), a.units, low, a.rank, false)
	a.scaled(low)
	if a.dx != nil {
		kernel.GemmLowRank(p.s, false, true, rows, a.in, a.rank, low, a.rank, a.a.of(p.w.params), a.rank, a.dx[p.lo*a.in:], a.in, true)
	}
}

// columnGroup is the number of columns that a thread takes at least: two cache lines of each row.
const columnGroup = 32

func columnGroups(n int) int { return (n + columnGroup - 1) / columnGroup }

// weightGradients computes a part of the gradients of B and A. The column groups of y, which give B's gradient, are
// numbered before the column groups of x, which give A's. src is the gradient of x·A.
func (a adapterPass) weightGradients(p part) {
	if lo, hi := p.lo*columnGroup, min(p.hi*columnGroup, a.units); lo < hi {
		kernel.GemmLowRank(p.s, true, false, a.rank, hi-lo, a.rows, a.kept, a.rank, a.y[lo:], a.stride, a.b.of(p.w.grads)[lo:], a.units, false)
	}
	first := columnGroups(a.units)
	if lo, hi := max(0, p.lo-first)*columnGroup, min((p.hi-first)*columnGroup, a.in); lo < hi {
		kernel.GemmLowRank(p.s, true, false, hi-lo, a.rank, a.rows, a.x[lo:], a.in, p.src, a.rank, a.a.of(p.w.grads)[lo*a.rank:], a.rank, false)
	}
}

func (a *adapter) scaled(low []float32) {
	if a.scale != 1 {
		kernel.Scale(low, low, a.scale)
	}
}
