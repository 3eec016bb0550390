package batches

import (
	"encoding/hex"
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
func tensorBlockOf(text string, tensors ...program.Tensor) []byte {
	batch, _ := EncodeTensors(Hash{7}, Label{Samples: 3, Program: text}, 2, tensors...)
	return append(Header{End: 1, HasTensors: true}.Encode(), batch...)
}

func TestTensorsKeepTheirTypesAndShapes(t *testing.T) {
	t.Parallel()
	block, err := Decode(tensorBlockOf("step", graphs...), stepLayout)
	if err != nil {
		t.Fatal(err)
	}
	if err := block.SetPrograms(func(Hash) (string, error) { return "step", nil }); err != nil {
		t.Fatal(err)
	}
	b := block.Batch(0)
	if b.Program != "step" || !slices.EqualFunc(b.Tensors, program.ShapesOf(graphs), program.Shape.Equal) {
		t.Errorf("got %+v", b)
	}
	for i, want := range graphs {
		got := slices.Repeat([]byte{9}, len(want.Data)+1)
		if b.CopyValues(got, i, 0); !slices.Equal(got, append(slices.Clone(want.Data), 0)) {
			t.Errorf("tensor %d has the bytes %v, want %v and a zero", i, got, want.Data)
		}
	}
}

func TestAPartIsVerifiedAndReadWithoutTheOthers(t *testing.T) {
	t.Parallel()
	data := tensorBlockOf("", graphs...)
	block, err := Decode(data, stepLayout)
	if err != nil {
		t.Fatal(err)
	}
	b := block.Batch(0).WithoutParts()
	first, last := Part{b, 0}, Part{b, 1}
	if err := last.Fill(first.cut(data)); err == nil {
		t.Error("the values of another part were accepted")
	}
	if err := last.Fill(last.cut(data)); err != nil {
		t.Fatal(err)
	}
	got := program.NewTensor(program.Float64.Of(1))
	if b.CopyValues(got.Data, 0, 16); program.Elements[float64](got)[0] != 3 || b.Read(2, nil, nil) != nil {
		t.Errorf("the last sample is %v, or cannot be read", got.Data)
	}
	if missing := Missing(b.Parts(1, 3)); !slices.Equal(missing, []Part{first}) || b.Read(1, nil, nil) == nil {
		t.Errorf("%v are missing, or the second sample can be read", missing)
	}
}

func TestEachByteOfABatchOfTensorsIsVerified(t *testing.T) {
	t.Parallel()
	valid := tensorBlockOf("step", graphs...)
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

func TestAFlagSelectsBLAKE3ForTheParts(t *testing.T) {
	t.Parallel()
	const want = "6437b3ac38465133ffb63b75273a8db548c558465d79db03fd359c6cd5bd9d85" // the published hash of "abc"
	label := Label{Samples: 1, Flags: usesBLAKE3}
	batch, _ := EncodeTensors(Hash{}, label, 1, program.TensorOf[uint8](program.Uint8.Of(1, 3), 'a', 'b', 'c'))
	data := append(Header{End: 1, HasTensors: true}.Encode(), batch...)
	block, err := Decode(data, stepLayout)
	if err != nil {
		t.Fatal(err)
	}
	if b := block.Batch(0); hex.EncodeToString(b.partHashes) != want || b.Flags != 0 {
		t.Errorf("the part has the hash %x, and the label the flags %d", b.partHashes, b.Flags)
	}
	data[len(data)-1] ^= 1
	if _, err := Decode(data, stepLayout); err == nil {
		t.Error("a flipped bit of the values was accepted")
	}
}

func TestInvalidTensorsAreRejected(t *testing.T) {
	t.Parallel()
	for want, data := range map[string][]byte{
		"other than 0 and 1": tensorBlockOf("", program.TensorOf[uint8](program.Bool.Of(3), 0, 1, 2)),
		"elements":           tensorBlockOf("", program.Tensor{Shape: program.Int8.Of(1<<30, 0, 1<<30)}),
	} {
		if _, err := Decode(data, stepLayout); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want one with %q", err, want)
		}
	}
}
