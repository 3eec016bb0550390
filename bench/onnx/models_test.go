package onnx

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"path"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/examples"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/picture"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/train"
)

// model is a job for samples of a shape.
type model struct {
	name  string
	job   *job.Job
	input []int
	words int                 // inputs are integers below it; 0: any floats
	how   *dataset.Preprocess // nil: the model gets the numbers themselves

	parts  []dataset.Part  // of a sample
	labels []dataset.Label // of several outputs

	sequence bool // there is a class for each step
}

// about describes the samples as a checkpoint does.
func (m model) about() *dataset.Preprocessing {
	return &dataset.Preprocessing{Input: m.input, Preprocess: m.how, Inputs: m.parts, Labels: m.labels, Sequence: m.sequence}
}

func models() (all []model, err error) {
	for _, f := range append(testjobs.Layers(), testjobs.Whole()...) {
		if strings.Contains(string(f.Text), "gated_delta_rule") { // it can't be exported
			continue
		}
		m, err := synthetic(f)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, err)
		}
		all = append(all, m)
	}
	for _, f := range examples.All() {
		m := model{name: "example-" + f.Name}
		if m.job, err = job.Parse(f.Name, f.Text); err != nil {
			return nil, err
		}
		switch m.job.Data.Kind() {
		case "csv": // has no samples without its table
			continue
		case "mnist":
			m.input, m.how = []int{28, 28}, &dataset.Preprocess{Image: &picture.Steps{Height: 28, Width: 28, Color: "gray", Filter: "bilinear"}}
		case "cats_vs_dogs":
			m.input, m.how = []int{150, 150, 3}, &dataset.Preprocess{Image: &picture.Steps{Height: 150, Width: 150, Color: "rgb", Filter: "bilinear"}}
		case "imdb":
			m.input, m.words = []int{200}, 10000
		case "text_folder":
			m.input, m.words = []int{128}, 30522
		case "tiny_shakespeare":
			m.input, m.words, m.sequence = []int{64}, 65, true
		default:
			return nil, fmt.Errorf("%s: there are no samples for data of kind %s", f.Name, m.job.Data.Kind())
		}
		all = append(all, m)
	}
	t, err := table()
	if err != nil {
		return nil, err
	}
	parts, err := severalOutputs(t)
	if err != nil {
		return nil, err
	}
	texts, err := transformers()
	return append(append(all, t, parts), texts...), err
}

// transformers returns a language model like GPT-2 and a classifier like BERT.
func transformers() (all []model, err error) {
	for _, m := range []struct {
		model
		text string
	}{
		{model{name: "language-model", input: []int{64}, words: 65, sequence: true}, `data: {corpus: {path: texts, sequence_length: 64}}
model:
  - token_and_position_embedding: {vocabulary_size: 65, sequence_length: 64, embedding_dim: 128, name: embedding}
  - transformer_decoder: {intermediate_dim: 512, num_heads: 4, activation: gelu, normalize_first: true, use_bias: false}
  - transformer_decoder: {intermediate_dim: 512, num_heads: 4, num_key_value_heads: 2, activation: swish, normalize_first: true, normalization: rms_normalization, rotary: 10000}
  - layer_normalization
  - shared: {layer: embedding, reverse: true}
  - activation: softmax
loss: sparse_categorical_crossentropy
`},
		{model{name: "text-encoder", input: []int{48}, words: 1000}, `data: {imdb: {maxlen: 48, num_words: 1000}}
model:
  - token_and_position_embedding: {vocabulary_size: 1000, sequence_length: 512, embedding_dim: 96, mask_zero: true}
  - layer_normalization: {epsilon: 1e-12}
  - transformer_encoder: {intermediate_dim: 384, num_heads: 12, activation: gelu, dropout: 0.1, layer_norm_epsilon: 1e-12}
  - transformer_encoder: {intermediate_dim: 384, num_heads: 12, activation: gelu, dropout: 0.1, layer_norm_epsilon: 1e-12}
  - global_average_pooling1d
  - dense: {units: 2, activation: softmax}
loss: sparse_categorical_crossentropy
`},
	} {
		if m.job, err = job.Parse(m.name, []byte(m.text)); err != nil {
			return nil, err
		}
		all = append(all, m.model)
	}
	return all, nil
}

// severalOutputs returns a model with two inputs, an image and the other columns of a table, and two outputs.
func severalOutputs(t model) (m model, err error) {
	m = t
	columns := *m.how.Table
	columns.Pictures = []tabular.PictureColumn{{Name: "photo", Steps: picture.Steps{Height: 6, Width: 5, Color: "rgb", Filter: "bilinear"}}}
	m.name, m.how = "table-with-images", &dataset.Preprocess{Table: &columns}
	m.parts = []dataset.Part{{Name: "photo", Shape: []int{6, 5, 3}}, {Name: "table", Shape: m.input}}
	m.input = []int{columns.Len()}
	m.labels = []dataset.Label{{Name: "kind", Len: 1, Classes: 3}, {Name: "price", Len: 1}}
	m.job, err = job.Parse("parts", []byte(`data: {csv: {path: houses.csv, targets: [kind, price]}}
model:
  - conv2d: {filters: 2, kernel_size: 3, inputs: photo, activation: relu}
  - flatten
  - dense: {units: 4, activation: tanh}
  - dense: {units: 4, inputs: table, name: d}
  - add: {inputs: [dense, d]}
  - dense: {units: 3, activation: softmax, name: kind}
  - dense: {units: 1, inputs: add, name: price}
outputs:
  - {layer: kind, loss: sparse_categorical_crossentropy}
  - {layer: price, loss: mean_squared_error}
`))
	return m, err
}

// synthetic returns the model of a test's job.
func synthetic(f testjobs.File) (m model, err error) {
	m.name = f.Name
	if m.job, err = job.Parse(f.Name, f.Text); err != nil {
		return m, err
	}
	spec, ok := m.job.Data.(*dataset.Synthetic)
	if !ok {
		return m, fmt.Errorf("there are no samples for data of kind %s", m.job.Data.Kind())
	}
	data, _, err := spec.Generate()
	if err != nil {
		return m, err
	}
	m.input, m.words = data.Info().Input, spec.Vocabulary
	return m, nil
}

// table returns a model that predicts a number from a table with all that a column can be.
func table() (m model, err error) {
	fill := 3.5
	plain := &column.Reading{}
	m.how = &dataset.Preprocess{Table: &dataset.Columns{
		Columns: []dataset.Column{
			{Name: "age", Center: 38.25, Scale: 11.5, Read: &column.Reading{Fill: &fill}},
			{Name: "age", Center: 0, Scale: 1, Read: &column.Reading{Absent: true}},
			{Name: "port", Names: []string{"", "Cherbourg", "Southampton"}, Read: &column.Reading{Fill: new(float64)}},
			{Name: "fare", Center: 1e9, Scale: 0.001, Read: plain},
			{Name: "sex", Names: []string{"female", "male"}, Read: plain},
		},
		Targets: []dataset.Column{{Name: "price", Center: 250000, Scale: 80000}},
	}}
	m.name, m.input = "table", []int{m.how.Table.Len()}
	m.job, err = job.Parse("table", []byte("data: {csv: {path: houses.csv, target: price}}\nmodel: [{dense: {units: 8, activation: relu}}, {dense: {units: 1}}]\nloss: mean_squared_error\n"))
	return m, err
}

// random has the numbers of all models. Each comparison has the same.
var random = rand.New(rand.NewPCG(1, 2))

// snapshot returns a checkpoint of the model with weights that all have an influence.
func (m model) snapshot() (*checkpoint.Snapshot, error) {
	spec, err := m.job.NetworkFor(dataset.Info{Inputs: m.parts, Labels: m.labels})
	if err != nil {
		return nil, err
	}
	target := nn.Target{Len: len(m.labels)}
	if len(m.labels) == 0 {
		shape, err := spec.OutputShape(m.input)
		if err != nil {
			return nil, err
		}
		spec = nn.Spec{Layers: spec.Layers, Lora: spec.Lora, Loss: "mean_squared_error"}
		if target.Len = shape[0]; m.sequence {
			spec.Loss, target.Classes, target.Sequence = "sparse_categorical_crossentropy", shape[1], true
		}
	}
	network, err := nn.Build(spec, m.input, target)
	if err != nil {
		return nil, err
	}
	params := make([]float32, network.NumParams())
	network.Init(1, params)
	snap := &checkpoint.Snapshot{Job: m.job.Canonical()}
	if m.how != nil || m.sequence {
		snap.Data = m.about().Encode()
	}
	for _, t := range network.Tensors() {
		data := params[t.Off : t.Off+t.Len]
		switch what := path.Base(t.Name); what {
		case "bias", "beta", "moving_mean", "lora_kernel_b":
			for i := range data {
				data[i] = random.Float32() - 0.5
			}
		case "gamma", "moving_variance":
			for i := range data {
				data[i] = 0.5 + random.Float32()
			}
		}
		snap.Model = append(snap.Model, checkpoint.Tensor{Name: t.Name, Shape: t.Shape, Data: data})
	}
	return snap, nil
}

// compute returns random samples as a caller has them, for each input, and dlnode's output for them.
func (m model) compute(ctx context.Context, snap *checkpoint.Snapshot, samples int) (raw [][]float64, out []float64, err error) {
	p, err := train.NewPredictor(snap, m.input)
	if err != nil {
		return nil, nil, err
	}
	width := p.Model.InputLen()
	x := make([]float32, samples*width)
	meaning := m.about()
	for i := range samples {
		parts, err := m.sample(x[i*width : (i+1)*width])
		if err != nil {
			return nil, nil, err
		}
		if raw == nil {
			raw = make([][]float64, len(parts))
		}
		for k, part := range parts {
			raw[k] = append(raw[k], part...)
		}
	}
	y, err := p.Predict(ctx, x)
	if err != nil {
		return nil, nil, err
	}
	for i := 0; i < len(y); i += len(y) / samples {
		meaning.Restore(y[i : i+len(y)/samples])
		for _, l := range m.labels {
			lo, hi, _ := p.Model.OutputOf(l.Name)
			meaning.RestoreLabel(l.Name, y[i+lo:i+hi])
		}
	}
	for _, v := range y {
		out = append(out, float64(v))
	}
	return raw, out, nil
}

// sample fills x with a random sample, and returns it as a caller has it, a list for each input.
func (m model) sample(x []float32) (raw [][]float64, err error) {
	if m.how == nil || m.how.Table == nil {
		return [][]float64{m.values(x)}, nil
	}
	for _, p := range m.how.Table.Pictures {
		n := p.Steps.Len()
		raw = append(raw, pixels(x[:n]))
		x = x[n:]
	}
	others := &dataset.Preprocessing{Input: []int{len(x)}, Preprocess: &dataset.Preprocess{Table: &dataset.Columns{Columns: m.how.Table.Columns}}}
	fields, err := row(others, x)
	return append(raw, fields), err
}

// values fills x with pixels, words or other numbers.
func (m model) values(x []float32) (raw []float64) {
	if m.how != nil {
		return pixels(x)
	}
	padding := random.IntN(2) == 0 // in the middle, too
	for i := range x {
		v := random.NormFloat64()
		switch {
		case m.words > 0 && padding && random.IntN(3) > 0:
			v = 0
		case m.words > 0:
			v = float64(random.IntN(m.words))
		}
		raw, x[i] = append(raw, v), float32(v)
	}
	return raw
}

func pixels(x []float32) (raw []float64) {
	for i := range x {
		v := random.IntN(256)
		raw, x[i] = append(raw, float64(v)), float32(v)/255
	}
	return raw
}

// row draws a row of a table. A third of the values are missing where that is allowed.
func row(meaning *dataset.Preprocessing, x []float32) (raw []float64, err error) {
	fields := map[string]string{}
	for _, c := range meaning.Preprocess.Table.Columns {
		missing := c.Read.Fill != nil && random.IntN(3) == 0
		switch {
		case c.Read.Absent:
			raw = append(raw, 0)
			if fields[c.Name] == "" {
				raw[len(raw)-1] = 1
			}
		case missing:
			fields[c.Name] = ""
			raw = append(raw, math.NaN())
		case len(c.Names) > 0:
			i := random.IntN(len(c.Names) + 1)
			fields[c.Name] = append(c.Names, "unknown")[i]
			raw = append(raw, float64(i))
		default:
			v := c.Center + c.Scale*random.NormFloat64()
			fields[c.Name] = strconv.FormatFloat(v, 'f', -1, 64)
			raw = append(raw, v)
		}
	}
	return raw, meaning.Row(func(name string) string { return fields[name] }, x)
}

// numbers returns the bytes of an array of NumPy's type.
func numbers(all []float64, kind string) (b []byte) {
	le := binary.LittleEndian
	for _, v := range all {
		switch kind {
		case "float32":
			b = le.AppendUint32(b, math.Float32bits(float32(v)))
		case "float64":
			b = le.AppendUint64(b, math.Float64bits(v))
		case "int64":
			b = le.AppendUint64(b, uint64(int64(v)))
		case "uint8":
			b = append(b, byte(v))
		default:
			panic("numbers of type " + kind)
		}
	}
	return b
}
