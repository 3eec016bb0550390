package onnx

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
	"github.com/dlnode/dlnode/nn"
)

// Input describes an input of an exported model: an array with the batch as its first dimension.
type Input struct {
	Name    string
	Type    string // NumPy dtype
	Shape   []int  // of one sample
	Content string // description of a sample; it is also stored in the file's metadata
	Example string // a Python expression for a batch of one
}

// numpy maps element types to NumPy dtypes.
var numpy = map[onnxpb.DataType]string{
	onnxpb.Float: "float32", onnxpb.Double: "float64", onnxpb.Int64: "int64",
	onnxpb.Uint8: "uint8", onnxpb.Uint16: "uint16",
}

// inputs appends the graph's inputs and their preprocessing. It returns their values.
func (e *exporter) inputs(m *Model, parts []nn.Input, prep *dataset.Preprocessing) (values []*value) {
	e.scope = dataName
	if len(parts) == 0 {
		parts = []nn.Input{{Name: dataName, Shape: prep.Input}}
	}
	lo := 0
	for i, p := range parts {
		values = append(values, e.input(m, p, lo, stepsOf(prep.Preprocess, i)))
		lo += volume(p.Shape)
	}
	return values
}

// stepsOf returns the preprocessing of input i. A table has one input per image column, per text column and per list
// of IDs, one for the ID columns, and one for all other columns.
func stepsOf(p *dataset.Preprocess, i int) *dataset.Preprocess {
	if p == nil || p.Table == nil {
		return p
	}
	switch list := i - len(p.Table.Pictures) - len(p.Table.Texts); {
	case i < len(p.Table.Pictures):
		return &dataset.Preprocess{Image: &p.Table.Pictures[i].Steps}
	case list < 0:
		return &dataset.Preprocess{Text: p.Table.Tokenizer}
	case list < len(p.Table.IDLists):
		return &dataset.Preprocess{Table: &dataset.Columns{IDLists: p.Table.IDLists[list : list+1]}}
	case list == len(p.Table.IDLists) && len(p.Table.IDs) > 0:
		return &dataset.Preprocess{Table: &dataset.Columns{IDs: p.Table.IDs, IDBins: p.Table.IDBins}}
	}
	return &dataset.Preprocess{Table: &dataset.Columns{Columns: p.Table.Columns}}
}

// input appends one input, which starts at element lo of a sample.
//
// The Content strings here and below are written to the file, so rewording them changes the bytes of exported models.
func (e *exporter) input(m *Model, p nn.Input, lo int, how *dataset.Preprocess) *value {
	v := &value{shape: p.Shape}
	in := Input{Name: e.unique(p.Name), Shape: p.Shape, Content: "the numbers of the training data"}
	kind := floatType
	switch {
	case !how.TakesNumbers():
		kind = e.preprocess(&in, v, how)
	case how != nil && how.Array.Normalizes():
		v.last = e.normalized(in.Name, how.Array.Features)
		if how.Array.Float64 {
			kind = onnxpb.Double
		}
	case e.readsIDs(lo, lo+volume(p.Shape)):
		kind, v.ids, in.Content = onnxpb.Int64, in.Name, "whole numbers, such as those of words"
	default:
		v.last = in.Name
	}
	in.Type = numpy[kind]
	if in.Example == "" {
		in.Example = fmt.Sprintf("numpy.zeros(%s, %q)", tuple(append([]int{1}, in.Shape...)), in.Type)
	}
	e.Input = append(e.Input, port(in.Name, kind, in.Shape))
	m.Inputs = append(m.Inputs, in)
	return v
}

// normalized normalizes each feature on the last axis of an array.
func (e *exporter) normalized(x string, features []tabular.Feature) string {
	var center, scale []float64
	for _, f := range features {
		center, scale = append(center, f.Center), append(scale, f.Scale)
	}
	centered := e.on("Sub", e.cast(x, onnxpb.Double), e.doubles("input/center", center...))
	return e.cast(e.on("Div", centered, e.doubles("input/scale", scale...)), onnxpb.Float)
}

// readsIDs reports whether an embedding layer reads a range of the sample, which is the case if non-integers there are rejected.
func (e *exporter) readsIDs(lo, hi int) bool {
	x := make([]float32, e.network.InputLen())
	for i := range x[lo:hi] {
		x[lo+i] = 0.5
	}
	return e.network.CheckInput(x) != nil
}

// preprocess appends the operators that convert raw input to a sample.
func (e *exporter) preprocess(in *Input, v *value, p *dataset.Preprocess) onnxpb.DataType {
	switch {
	case p.Image != nil:
		return e.pixels(in, v, p)
	case p.Windows != nil:
		v.ids = in.Name
		in.Content = fmt.Sprintf("the ids of %d tokens; the entry tokenizer of the metadata is a tokenizer.json", p.Windows.Length)
		return onnxpb.Int64
	case p.Text != nil && p.Text.Subwords != nil:
		v.ids = in.Name
		in.Content = fmt.Sprintf("the ids of %d tokens, with padding; the entry tokenizer of the metadata is a tokenizer.json", p.Text.MaxLen)
		in.Example = fmt.Sprintf("numpy.array([tokenizer.encode(%q).ids])", p.Text.Prompt+"TEXT")
		if pair := p.Text.Pair; pair != nil && pair.Offset != 0 && !p.Embeds() {
			in.Content += fmt.Sprintf("; for a pair of texts, add %d times the type id to each id", pair.Offset)
		}
		if p.Embeds() && *p.Prompts != (dataset.Prompts{}) {
			in.Content += fmt.Sprintf("; a query must begin with the prompt %q, and a document with %q", p.Prompts.Query, p.Prompts.Document)
		} else if p.Text.Prompt != "" {
			in.Content += fmt.Sprintf("; each text must begin with the prompt %q", p.Text.Prompt)
		}
		return onnxpb.Int64
	case p.Text != nil:
		v.ids = in.Name
		in.Content = fmt.Sprintf("the ids of %d words, 0 for none; metadata has the vocabulary and how a text becomes words", p.Text.MaxLen)
		return onnxpb.Int64
	case len(p.Table.IDLists) > 0:
		v.ids = in.Name
		const text = "for each of the last %d IDs of the list, 1 + XXH64 of %s=ID modulo %d, then zeros; " +
			"nulls are left out, and an empty list has one empty ID"
		list := p.Table.IDLists[0]
		in.Content = fmt.Sprintf(text, list.MaxLen, list.Name, list.Bins-1)
		return onnxpb.Int64
	case len(p.Table.IDs) > 0:
		v.ids = in.Name
		const text = "for each column that the entry id_columns of the metadata lists, XXH64 of COLUMN=VALUE modulo %d"
		in.Content = fmt.Sprintf(text, p.Table.IDBins)
		return onnxpb.Int64
	}
	return e.table(in, v, p.Table)
}

// pixels scales pixel values to [0, 1].
func (e *exporter) pixels(in *Input, v *value, p *dataset.Preprocess) onnxpb.DataType {
	s := p.Image
	kind, white, mode := onnxpb.Uint8, float32(math.MaxUint8), map[string]string{"rgb": "RGB", "gray": "L"}[s.Color]
	if s.Levels != 0 {
		kind, white = onnxpb.Uint16, math.MaxUint16
	}
	in.Content = fmt.Sprintf("%s pixels from 0 to %v, resized to height %d and width %d with the filter %s", s.Color, white, s.Height, s.Width, s.Filter)
	image, filter := fmt.Sprintf(`PIL.Image.open("FILE").convert(%q)`, mode), "PIL.Image.Resampling."+strings.ToUpper(s.Filter)
	resized := fmt.Sprintf("%s.resize((%d, %d), %s)", image, s.Width, s.Height, filter)
	if s.CropPct != 0 {
		in.Content = fmt.Sprintf("%s pixels from 0 to %v; the shorter side is resized to %d with the filter %s, and the center is cropped to height %d and width %d",
			s.Color, white, s.ShortestEdge(), s.Filter, s.Height, s.Width)
		resized = fmt.Sprintf("torchvision.transforms.CenterCrop((%d, %d))(torchvision.transforms.Resize(%d, %s)(%s))", s.Height, s.Width, s.ShortestEdge(), filter, image)
	}
	if s.Levels == 0 {
		in.Example = "numpy.asarray(" + resized + ")[None]"
		if len(in.Shape) == 3 && s.Color == "gray" {
			in.Example += "[..., None]"
		}
	}
	v.last = e.on("Div", e.cast(in.Name, onnxpb.Float), e.scalar(white))
	return kind
}

// table encodes rows that have one value per column. For a categorical column that is the index of the category; any other value means
// an unknown category. Missing values are NaN.
//
// A sample has one feature per numeric column and one per category. Each feature is computed from its column both ways, standardized
// and one-hot, and the right result is selected.
func (e *exporter) table(in *Input, v *value, t *dataset.Columns) onnxpb.DataType {
	var from []int
	var fill, center, scale, name, named, logarithm []float64
	for i, c := range t.Columns {
		missing := math.NaN()
		if c.Read != nil && c.Read.Fill != nil {
			missing = *c.Read.Fill
			if len(c.Names) > 0 {
				missing = float64(slices.Index(c.Names, ""))
			}
		}
		for j := range max(1, len(c.Names)) {
			from, fill, name = append(from, i), append(fill, missing), append(name, float64(j))
			logarithm = append(logarithm, 0)
			if c.Log1p {
				logarithm[len(logarithm)-1] = 1
			}
			if len(c.Names) > 0 {
				center, scale, named = append(center, 0), append(scale, 1), append(named, 1)
			} else {
				center, scale, named = append(center, c.Center), append(scale, c.Scale), append(named, 0)
			}
		}
	}
	in.Shape = []int{len(t.Columns)}
	in.Content = "a number for each column that metadata lists; for a name its place in the list there, from 0; NaN for a missing value"
	x := e.node("Gather", []string{in.Name, e.ints(from...)}, integer("axis", 1))
	x = e.on("Where", e.on("IsNaN", x), e.doubles("input/fill", fill...), x)
	x = e.cycles(e.clamped(x, t.Columns, from), t.Columns, from)
	if slices.Contains(logarithm, 1) {
		x = e.on("Where", e.cast(e.doubles("input/log1p", logarithm...), onnxpb.Bool), e.log1p(x), x)
	}
	numbers := e.on("Div", e.on("Sub", x, e.doubles("input/center", center...)), e.doubles("input/scale", scale...))
	numbers = e.asinh(numbers, t.Columns, from)
	if slices.Contains(named, 1) {
		is := e.cast(e.on("Equal", x, e.doubles("input/name", name...)), onnxpb.Double)
		numbers = e.on("Where", e.cast(e.doubles("input/named", named...), onnxpb.Bool), is, numbers)
	}
	v.last = e.cast(numbers, onnxpb.Float)
	return onnxpb.Double
}

// clamped limits the features of x to their bounds. from holds the index of the column of each feature.
func (e *exporter) clamped(x string, columns []dataset.Column, from []int) string {
	if !slices.ContainsFunc(columns, func(c dataset.Column) bool { return c.Clamp || c.Limits != nil }) {
		return x
	}
	lows, highs := make([]float64, len(from)), make([]float64, len(from))
	for k, i := range from {
		lows[k], highs[k], _ = tabular.Bounds(&columns[i])
	}
	// Unlike Min and Max, comparisons keep a NaN in every runtime.
	low, high := e.doubles("input/low", lows...), e.doubles("input/high", highs...)
	x = e.on("Where", e.on("Less", x, low), low, x)
	return e.on("Where", e.on("Less", high, x), high, x)
}

// cycles replaces the features of x that are cycles by their sines. from is as for clamped.
func (e *exporter) cycles(x string, columns []dataset.Column, from []int) string {
	if !slices.ContainsFunc(columns, func(c dataset.Column) bool { return c.Period > 0 }) {
		return x
	}
	phases, frequencies := make([]float64, len(from)), make([]float64, len(from))
	for k, i := range from {
		if c := &columns[i]; c.Period > 0 {
			phases[k], frequencies[k] = c.Phase, tabular.Frequency(c)
		}
	}
	frequency := e.doubles("input/frequency", frequencies...)
	angle := e.on("Mul", e.on("Add", x, e.doubles("input/phase", phases...)), frequency)
	return e.on("Where", e.cast(frequency, onnxpb.Bool), e.on("Sin", angle), x)
}

// asinh takes the inverse hyperbolic sine of the features of x that have one. from is as for clamped. ONNX Runtime
// lacks the operator Asinh in double precision.
func (e *exporter) asinh(x string, columns []dataset.Column, from []int) string {
	selected := make([]float64, len(from))
	for k, i := range from {
		if columns[i].Asinh {
			selected[k] = 1
		}
	}
	if !slices.Contains(selected, 1) {
		return x
	}
	ones := e.doubles("input/asinh", selected...)
	root := e.on("Sqrt", e.on("Add", e.on("Mul", x, x), ones))
	size := e.on("Log", e.on("Add", e.on("Abs", x), root))
	return e.on("Where", e.cast(ones, onnxpb.Bool), e.on("Mul", e.on("Sign", x), size), x)
}

// log1p appends log(1 + |x|) with the sign of x, in double precision.
func (e *exporter) log1p(x string) string {
	size := e.on("Log", e.on("Add", e.on("Abs", x), e.doubles("input/one", 1)))
	return e.on("Mul", e.on("Sign", x), size)
}

// tuple formats a shape as a Python tuple.
func tuple(shape []int) string {
	return "(" + strings.ReplaceAll(strings.Trim(fmt.Sprint(shape), "[]"), " ", ", ") + ")"
}
