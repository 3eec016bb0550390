// Package program defines tensor programs: the form in which dlnode stores and runs a training step that a front end
// has traced. It has their types, their JSON form, and the check that every program must pass before it runs. Package
// plain executes them, and docs/design/programs.md gives an overview.
//
// A Function is a list of operations in static single assignment form, close to XLA's HLO. Its values are numbered in
// the order of their definition: first the inputs, then the results of each operation.
//
//	{"inputs": ["float32[8,3]", "float32[8,3]"],                                              values 0 and 1
//	 "ops": [{"op": "multiply", "args": [0, 1], "results": ["float32[8,3]"]},                 value 2
//	         {"op": "reduce", "args": [2], "results": ["float32[8]"], "combiner": "add", "axes": [1]}],
//	 "outputs": [3]}
//
// Shapes are static, tensors are row-major, and no operation broadcasts or converts an operand implicitly. Every
// operation has one defined result for every input; the comments of the codes state it.
//
// # NaN
//
// Processors disagree on the sign and payload of a NaN, so a program cannot observe them. Bitcast reads every NaN as
// the canonical one (0x7fc00000, or 0x7ff8000000000000 in float64), sorting treats all NaNs as equal, and every NaN in
// the outputs of a run is canonical. In between, an executor may hold any NaN.
package program

import "encoding/json"

// A Value is the number of an input or result within its function.
type Value int

// A Function computes outputs from inputs, without side effects. It sees no values of an enclosing function.
type Function struct {
	Inputs  []Shape `json:"inputs"`
	Ops     []Op    `json:"ops"`
	Outputs []Value `json:"outputs"` // may repeat, and may be inputs
}

// Shapes returns the shape of every value, indexed by Value.
func (f *Function) Shapes() []Shape {
	shapes := append([]Shape(nil), f.Inputs...)
	for i := range f.Ops {
		shapes = append(shapes, f.Ops[i].Results...)
	}
	return shapes
}

// OutputShapes returns the shapes of the outputs of a valid function.
func (f *Function) OutputShapes() []Shape {
	return pick(f.Shapes(), f.Outputs)
}

// pick returns the elements of a list that have the given indices.
func pick[T any, I ~int](list []T, indices []I) []T {
	picked := make([]T, len(indices))
	for i, index := range indices {
		picked[i] = list[index]
	}
	return picked
}

// An Op is one operation. The comment of its Code names the attributes that it has; all others must be zero.
type Op struct {
	Code    Code    `json:"op"`
	Args    []Value `json:"args,omitempty"`   // values that are defined earlier
	Results []Shape `json:"results"`          // one, except for Sort, TopK, While and Conditional
	Origin  string  `json:"origin,omitempty"` // the user's layer or function, for messages; never a path

	Data        []byte      `json:"data,omitempty"` // elements in little-endian order; base64 in JSON
	Axis        int         `json:"axis,omitempty"`
	Axes        []int       `json:"axes,omitempty"`
	Sizes       []int       `json:"sizes,omitempty"`
	Ranges      []Range     `json:"ranges,omitempty"`
	Padding     []Padding   `json:"padding,omitempty"`
	Window      []Window    `json:"window,omitempty"`
	Combiner    Code        `json:"combiner,omitempty"`
	Backward    bool        `json:"backward,omitempty"`
	Descending  bool        `json:"descending,omitempty"`
	Keys        int         `json:"keys,omitempty"`
	Bound       int         `json:"bound,omitempty"`
	Dot         *DotAxes    `json:"dot,omitempty"`
	Convolution *ConvAxes   `json:"convolution,omitempty"`
	Indexing    *Indexing   `json:"indexing,omitempty"`
	Bodies      []*Function `json:"bodies,omitempty"`
}

// Key returns bytes that are equal for two operations only if they compute the same results from the same operands. It
// covers every field but Args and Origin.
func (op *Op) Key() []byte {
	attributes := *op
	attributes.Args, attributes.Origin = nil, ""
	key, err := json.Marshal(&attributes)
	if err != nil {
		panic("program: an operation has no JSON form: " + err.Error())
	}
	return key
}

// A Range selects the indices Start, Start+Stride, ... below Limit of one axis.
type Range struct {
	Start  int `json:"start"`
	Limit  int `json:"limit"`  // Start ≤ Limit ≤ the size of the axis
	Stride int `json:"stride"` // at least 1
}

// Padding moves element i of one axis to Low + i·(Interior+1), and appends High elements after the last one.
type Padding struct {
	Low      int `json:"low"`  // a negative value crops
	High     int `json:"high"` // a negative value crops
	Interior int `json:"interior"`
}

// A Window slides along one axis. Tap t of output o reads position p = o·Stride + t·Dilation - Low. That is element
// p/InputDilation of the input if the quotient is an integer and in range, and padding otherwise.
type Window struct {
	Size          int `json:"size"`           // the number of taps, at least 1 (0 is allowed in a Convolution)
	Stride        int `json:"stride"`         // at least 1
	Low           int `json:"low"`            // padding before the input; a negative value crops
	High          int `json:"high"`           // padding after the input; a negative value crops
	Dilation      int `json:"dilation"`       // the distance between taps, at least 1
	InputDilation int `json:"input_dilation"` // the distance between the input's elements, at least 1
}

// DotAxes pairs the axes of the two operands of a Dot. All other axes are free.
type DotAxes struct {
	LeftBatch  []int `json:"left_batch,omitempty"`
	RightBatch []int `json:"right_batch,omitempty"`
	LeftSum    []int `json:"left_sum,omitempty"` // the contracted axes
	RightSum   []int `json:"right_sum,omitempty"`
}

// ConvAxes gives the roles of the axes of a Convolution. Each list is a permutation of all axes of its tensor. For
// Keras' Conv2D, Input and Output are [0 3 1 2], and Kernel is [3 2 0 1].
//
// At most one of the numbers of groups exceeds 1. The output features form that many consecutive groups. Group g reads
// only the g-th part of the input's features, or of the input's batch.
type ConvAxes struct {
	Input         []int `json:"input"`  // batch, feature, spatial axes
	Kernel        []int `json:"kernel"` // output feature, input feature, spatial axes
	Output        []int `json:"output"` // batch, feature, spatial axes
	FeatureGroups int   `json:"feature_groups"`
	BatchGroups   int   `json:"batch_groups"`
}

// Indexing relates the three tensors of a Gather or Scatter: the operand, the indices, and the slices, which are
// Gather's result or Scatter's updates. It is HLO's form, except that index vectors always lie along the last axis of
// the indices.
//
// The axes of the slices other than WindowAxes correspond, in order, to the other axes of the indices, and so select an
// index vector. The vector gives the start of a slice of the operand, and WindowAxes give the position within it.
type Indexing struct {
	// WindowAxes are axes of the slices, ascending. They correspond, in order, to the axes of the operand that are
	// neither collapsed nor batch axes. HLO: offset_dims, update_window_dims.
	WindowAxes []int `json:"window_axes,omitempty"`
	// Collapsed are axes of the operand, ascending, along which a slice has the size 1 and no axis. HLO:
	// collapsed_slice_dims, inserted_window_dims.
	Collapsed []int `json:"collapsed,omitempty"`
	// Indexed names the operand's axis for each element of an index vector. Along other axes a slice starts at 0. HLO:
	// start_index_map, scatter_dims_to_operand_dims.
	Indexed []int `json:"indexed,omitempty"`
	// OperandBatch are axes of the operand, neither collapsed nor indexed, along which a slice has the size 1 and no
	// axis. It starts at the position of its index vector along the corresponding axis of IndexBatch.
	OperandBatch []int `json:"operand_batch,omitempty"`
	IndexBatch   []int `json:"index_batch,omitempty"` // axes of the indices
}
