package nn

import (
	"fmt"
	"math"

	"pgregory.net/rapid"
)

// compose runs the layers that a composite stands for, with names of their own.
func (tw *batchTwin) compose(c composite, inputs []twinOutput) ([][]float64, []int) {
	defer func(outer map[string]twinOutput) { tw.outputs = outer }(tw.outputs)
	tw.outputs = map[string]twinOutput{}
	var shapes [][]int
	for i, in := range inputs {
		tw.outputs[blockInput(i)], shapes = in, append(shapes, in.shape)
	}
	layers, err := c.expand(shapes)
	if err != nil {
		panic(err)
	}
	return tw.run(layers, inputs[0].y, inputs[0].shape)
}

func (tw *batchTwin) rms(l *RMSNormalization, x [][]float64, c int) [][]float64 {
	scale, offset := tw.cut(c), map[bool]float64{true: 1}[l.ZeroCentered]
	y := make([][]float64, len(x))
	for i := range x {
		for r := range len(x[i]) / c {
			var square float64
			for _, e := range row64(x[i], r, c) {
				square += e * e / float64(c)
			}
			for j, e := range row64(x[i], r, c) {
				y[i] = append(y[i], (offset+scale[j])*e/math.Sqrt(square+l.Epsilon))
			}
		}
	}
	return y
}

// placed adds a row of table to each step.
func placed(x [][]float64, table []float64) [][]float64 {
	y := make([][]float64, len(x))
	for i := range x {
		for j, e := range x[i] {
			y[i] = append(y[i], e+table[j])
		}
	}
	return y
}

func waves(shape []int, wavelength float64) (table []float64) {
	for t := range shape[0] {
		for i := range shape[1] {
			angle := float64(t) / math.Pow(wavelength, float64(i/2*2)/float64(shape[1]))
			table = append(table, []float64{math.Sin(angle), math.Cos(angle)}[i%2])
		}
	}
	return table
}

func (tw *batchTwin) tokens(l *TokenAndPositionEmbedding, x [][]float64, shape []int) ([][]float64, []int) {
	e := NewEmbedding(l.VocabularySize, l.EmbeddingDim)
	e.MaskZero, e.PaddingID = l.MaskZero, l.PaddingID
	x, shape = tw.embed(e, x, shape)
	return placed(x, tw.cut(l.SequenceLength*l.EmbeddingDim)), shape
}

// reversed multiplies each vector with all of an embedding's.
func reversedTwin(x [][]float64, shape []int, embedding twinOutput) ([][]float64, []int) {
	d, vocabulary := shape[1], 0
	switch l := embedding.layer.(type) {
	case *Embedding:
		vocabulary = l.InputDim
	case *TokenAndPositionEmbedding:
		vocabulary = l.VocabularySize
	}
	y := make([][]float64, len(x))
	for i := range x {
		for t := range shape[0] {
			for id := range vocabulary {
				sum := 0.0
				for j, e := range row64(embedding.params, id, d) {
					sum += e * x[i][t*d+j]
				}
				y[i] = append(y[i], sum)
			}
		}
	}
	return y, []int{shape[0], vocabulary}
}

// drawnEmbedding draws an embedding called words, of a length.
func drawnEmbedding(t *rapid.T, vocabulary, steps, width int) LayerSpec {
	mask, padding := rapid.Bool().Draw(t, "mask"), 0
	if mask {
		padding = rapid.IntRange(0, 1).Draw(t, "padding")
	}
	if rapid.Bool().Draw(t, "positions") {
		e := NewTokenAndPositionEmbedding(vocabulary, steps+rapid.IntRange(0, 2).Draw(t, "more steps"), width)
		e.MaskZero, e.PaddingID, e.Name = mask, padding, "words"
		return e
	}
	e := NewEmbedding(vocabulary, width)
	e.MaskZero, e.PaddingID, e.Name = mask, padding, "words"
	return e
}

// drawnBlock draws a transformer block, or one of the layers that belong to transformers.
func drawnBlock(t *rapid.T, steps, at int) (layers []LayerSpec) {
	few, yes := rapid.IntRange(1, 2), rapid.Bool()
	width := drawDense(t, 4, "tanh")
	width.Name = fmt.Sprint("width", at)
	layers = append(layers, width)
	b := newTransformerBlock(rapid.IntRange(1, 4).Draw(t, "intermediate"), few.Draw(t, "heads"))
	b.NormalizeFirst, b.UseBias, b.Activation, b.LayerNormEpsilon = yes.Draw(t, "normalize first"), yes.Draw(t, "bias"), "tanh", 0.1
	b.LayerScale = yes.Draw(t, "layer scale")
	b.Dropout = rapid.SampledFrom([]float64{0, 0.3}).Draw(t, "dropout")
	b.Rotary = rapid.SampledFrom([]float64{0, 100}).Draw(t, "rotary")
	b.Gated, b.QKVBias, b.KeyDim = yes.Draw(t, "gated"), yes.Draw(t, "qkv bias"), rapid.SampledFrom([]int{0, 6}).Draw(t, "key_dim")
	if b.Rotary > 0 {
		b.RotaryScaling = rapid.SampledFrom([]RotaryScaling{{}, {Factor: 2}, {4, 1, 4, 64, 0}, {1, 1, 4, 64, 1.25}}).Draw(t, "scaling")
	}
	b.Normalization = rapid.SampledFrom([]string{"layer_normalization", "rms_normalization"}).Draw(t, "normalization")
	switch rapid.IntRange(0, 6).Draw(t, "block") {
	case 5:
		return append(layers, drawnComposedBlock(t, false))
	case 0:
		p := NewPositionEmbedding(steps + few.Draw(t, "more steps"))
		p.Trainable = yes.Draw(t, "learns")
		return append(layers, p)
	case 1:
		return append(layers, &SinePositionEncoding{MaxWavelength: 50})
	case 2:
		n := NewRMSNormalization()
		n.Epsilon = 0.1
		return append(layers, n)
	case 3:
		return append(layers, &TransformerEncoder{b})
	case 4:
		d := drawDense(t, 4, "tanh")
		d.Name = fmt.Sprint("query", at)
		b.Inputs = NamesOf(d.Name, width.Name)
		layers = append(layers, d)
	}
	return append(layers, &TransformerDecoder{b})
}
