package batches

import (
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
)

var (
	stepLayout = &Layout{MostSamples: 3}
	graphs     = []program.Tensor{
		program.TensorOf(program.Float64.Of(3), 1e9+0.5, 2, 3),
		program.TensorOf[int64](program.Int64.Of(2, 2), 1<<60+1, 5, 6, 7),
		program.TensorOf[uint8](program.Bool.Of(), 1),
		program.NewTensor(program.Int32.Of(0, 2)),
	}
)

// tensorBlockOf returns a block of version 2 with one batch of three samples, in two parts.
func tensorBlockOf(text string, listed []Hash, tensors ...program.Tensor) []byte {
	batch, _ := EncodeTensors(Hash{7}, Label{Samples: 3, Program: text}, 2, tensors...)
	return AppendPrograms(append(Header{End: 1, HasTensors: true}.Encode(), batch...), listed...)
}

func TestTensorsKeepTheirTypesAndShapes(t *testing.T) {
	t.Parallel()
	block, err := Decode(tensorBlockOf("step", []Hash{HashOfProgram("step")}, graphs...), stepLayout)
	if err != nil {
		t.Fatal(err)
	}
	if err := block.SetPrograms(func(Hash) (string, error) { return "other", nil }); err == nil {
		t.Error("another program was accepted")
	}
	if err := block.SetPrograms(func(Hash) (string, error) { return "step", nil }); err != nil {
		t.Fatal(err)
	}
	isSame := func(a, b program.Tensor) bool { return a.Equal(b.Shape) && slices.Equal(a.Data, b.Data) }
	if b := block.Batch(0); b.Program != "step" || !slices.EqualFunc(b.Tensors, graphs, isSame) {
		t.Errorf("got %+v", b)
	}
}

func TestEachByteOfABatchOfTensorsIsVerified(t *testing.T) {
	t.Parallel()
	valid := tensorBlockOf("step", []Hash{HashOfProgram("step")}, graphs...)
	for i := HeaderBytes; i < len(valid); i++ {
		flipped := slices.Clone(valid)
		flipped[i] ^= 1
		if _, err := Decode(flipped, stepLayout); err == nil {
			t.Errorf("a flipped bit in byte %d was accepted", i)
		}
		if _, err := Decode(valid[:i], stepLayout); err == nil {
			t.Errorf("the first %d bytes were accepted", i)
		}
	}
}

func TestInvalidTensorsAreRejected(t *testing.T) {
	t.Parallel()
	for want, data := range map[string][]byte{
		"does not list its program": tensorBlockOf("step", nil, graphs...),
		"other than 0 and 1":        tensorBlockOf("", nil, program.TensorOf[uint8](program.Bool.Of(3), 0, 1, 2)),
		"elements":                  tensorBlockOf("", nil, program.Tensor{Shape: program.Int8.Of(1<<30, 0, 1<<30)}),
	} {
		if _, err := Decode(data, stepLayout); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want one with %q", err, want)
		}
	}
}
