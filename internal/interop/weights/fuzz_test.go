package weights

import (
	"bytes"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// Whatever bytes a file has, it is rejected, or each of its tensors can be read or is rejected. It has no more numbers than
// bytes, except where a zip has packed them.
func fuzzFiles(f *testing.F, growth int, files ...string) {
	for _, file := range files {
		f.Add(readSeed(f, file))
	}
	fuzz.Run(f, func(t *testing.T, b []byte) {
		file, err := parse(bytes.NewReader(b), int64(len(b)))
		if err != nil {
			return
		}
		for _, tensor := range file.Tensors() {
			if n := tensor.Elements(); n > growth*len(b) {
				t.Fatalf("%s %v has %d numbers in a file of %d bytes", tensor.Name, tensor.Shape, n, len(b))
			}
			if x, err := file.Read(tensor); err == nil && len(x) != tensor.Elements() {
				t.Fatalf("%s %v has %d numbers", tensor.Name, tensor.Shape, len(x))
			}
		}
	})
}

func FuzzSafetensors(f *testing.F) {
	fuzzFiles(f, 1, "float32.safetensors", "bfloat16.safetensors", "float64.safetensors")
}

func FuzzNPY(f *testing.F) { fuzzFiles(f, 1, "one.npy") }

func FuzzNPZ(f *testing.F) { fuzzFiles(f, bombBytes, "plain.npz", "packed.npz", "fortran.npz") }

func FuzzTorch(f *testing.F) { fuzzFiles(f, bombBytes, "new.pt", "bfloat16.pt", "views.pt") }

func FuzzOldTorch(f *testing.F) { fuzzFiles(f, 1, "old.pt", "parameters_old.pt") }

func FuzzONNX(f *testing.F) { fuzzFiles(f, 1, "model.onnx", "split.onnx") }

// The checksums of a zip hide its pickle from FuzzTorch.
func FuzzPickle(f *testing.F) {
	f.Add([]byte(rebuilt("K\x02K\x02\x86", "K\x02K\x01\x86")))
	f.Add([]byte("\x80\x02}q\x00(X\x01\x00\x00\x00aK\x01X\x01\x00\x00\x00b]q\x01(K\x02\x8a\x02\xff\xffG@\x00\x00\x00\x00\x00\x00\x00eu."))
	fuzz.Run(f, func(t *testing.T, code []byte) {
		object, err := newTorchPickle(code).run()
		if err != nil {
			return
		}
		all, err := tensorsOf(object)
		for _, tensor := range all {
			if from := tensor.data.source.(storage); err == nil && tensor.Elements() > from.n {
				t.Fatalf("%v has more numbers than its storage, %d", tensor.Shape, from.n)
			}
		}
	})
}
