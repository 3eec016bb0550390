package weights

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/format/ndarray"
)

// The tensors of testdata/files.py. Number i of each is i/4 - 3.
var written = []Tensor{
	{Name: "conv1.weight", Shape: []int{2, 3, 2, 2}},
	{Name: "fc.weight", Shape: []int{3, 4}},
	{Name: "fc.bias", Shape: []int{3}},
}

func TestTheSameTensorsComeFromAllFormats(t *testing.T) {
	t.Parallel()
	for file, c := range map[string]struct {
		format, kind string
		missing      int // how many of the first tensors
		others       string
	}{
		"float32.safetensors":  {"safetensors", "float32", 0, ""},
		"bfloat16.safetensors": {"safetensors", "bfloat16", 0, ""},
		"float16.safetensors":  {"safetensors", "float16", 0, ""},
		"float64.safetensors":  {"safetensors", "float64", 0, ""},
		"plain.npz":            {"npz", "float32", 0, ""},
		"packed.npz":           {"npz", "float32", 0, ""},
		"fortran.npz":          {"npz", "float32", 0, ""},
		"bigendian.npz":        {"npz", "float64", 0, ""},
		"new.pt":               {"PyTorch", "float32", 0, "bn1.num_batches_tracked"},
		"old.pt":               {"PyTorch (older than 1.6)", "float32", 0, "bn1.num_batches_tracked"},
		"bfloat16.pt":          {"PyTorch", "bfloat16", 0, ""},
		"training.pt":          {"PyTorch", "float32", 1, ""},
		"parameters_old.pt":    {"PyTorch (older than 1.6)", "float32", 1, ""},
		"scheduler.pt":         {"PyTorch", "float32", 0, ""},
		"views.pt":             {"PyTorch", "float32", 1, ""},
		"model.onnx":           {"ONNX", "float32", 0, ""},
	} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			f, err := Open(filepath.Join("testdata", "files", file))
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			if f.Format() != c.format {
				t.Errorf("the format is %s, want %s", f.Format(), c.format)
			}
			want := written[c.missing:]
			for _, w := range want {
				checkTensor(t, f, w, c.kind)
			}
			for _, got := range f.Tensors() {
				if !slices.ContainsFunc(want, func(w Tensor) bool { return w.Name == got.Name }) && got.Name != c.others {
					t.Errorf("there is also %s", got.Name)
				}
			}
		})
	}
}

func checkTensor(t *testing.T, f *File, want Tensor, kind string) {
	t.Helper()
	got, ok := f.Find(want.Name)
	if !ok || !slices.Equal(got.Shape, want.Shape) || got.Type != kind {
		t.Errorf("got %s %v of %s (%t), want %s %v of %s", got.Name, got.Shape, got.Type, ok, want.Name, want.Shape, kind)
		return
	}
	x, err := f.Read(got)
	if err != nil || len(x) != want.Elements() {
		t.Errorf("%s: %d numbers, %v", want.Name, len(x), err)
	}
	for i, v := range x {
		if v != float32(i)/4-3 {
			t.Fatalf("%s: number %d is %v, want %v", want.Name, i, v, float32(i)/4-3)
		}
	}
}

func TestAnNPYHasOneArray(t *testing.T) {
	t.Parallel()
	f, err := Open("testdata/files/one.npy")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	checkTensor(t, f, Tensor{Name: "arr_0", Shape: []int{3, 4}}, "float32")
}

func TestAFileWithoutWeightsIsNamed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"lfs": "version https://git-lfs.github.com/spec/v1\noid sha256:4d7a\n", "page": "<!DOCTYPE html>\n<html>", "empty": "",
		"index": `{"metadata": {}, "weight_map": {}}`, "gzip": "\x1f\x8b\x08rest", "text": "hello, world", "pickle": "\x80\x04\x95",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for path, want := range map[string]string{
		dir: "not a regular file", filepath.Join(dir, "none"): "no such file",
		filepath.Join(dir, "lfs"): "git lfs pull", filepath.Join(dir, "page"): "web page", filepath.Join(dir, "empty"): "is empty",
		filepath.Join(dir, "index"): "JSON", filepath.Join(dir, "gzip"): "gzip", filepath.Join(dir, "text"): "unknown file format",
		filepath.Join(dir, "pickle"): "not a PyTorch file",
		"testdata/files/keras.h5":    "save_file(",
		"testdata/files/module.pt":   "calls the Python function torch.nn.modules.linear.Linear, which is never executed",
		"testdata/files/split.onnx":  "in an external file",
	} {
		f, err := Open(path)
		if err == nil {
			t.Errorf("%s is a file of %s", path, f.Format())
		} else if !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
}

// A file that was not copied in full is rejected when it is opened. Only at the end of an ONNX file is there something that
// is not needed.
func TestTruncatedFilesAreRejected(t *testing.T) {
	t.Parallel()
	for file, tail := range map[string]int{"float32.safetensors": 0, "plain.npz": 0, "one.npy": 0, "new.pt": 0, "old.pt": 0, "model.onnx": 6} {
		whole := readSeed(t, file)
		for n := range len(whole) - tail {
			if f, err := parse(bytes.NewReader(whole[:n]), int64(n)); err == nil {
				t.Fatalf("%s: the first %d of %d bytes are a file of %d tensors", file, n, len(whole), len(f.Tensors()))
			}
		}
	}
}

func readSeed(t testing.TB, file string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", "files", file))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestCopyBitsStopsAtTheFirstInfinity(t *testing.T) {
	for infinity, kind := range map[uint16]ndarray.DType{0x7f80: ndarray.BFloat16, 0xfc00: ndarray.Float16} {
		for at := range 12 {
			want, got := make([]uint16, 11), make([]uint16, 11)
			var b []byte
			for i := range want {
				if want[i] = infinity; i != at {
					want[i] -= uint16(1 + i)
				}
				b = binary.LittleEndian.AppendUint16(b, want[i])
			}
			if n := (data{kind: kind}).copyBits(got, b); n != at || !slices.Equal(got[:n], want[:n]) {
				t.Errorf("%s: copied %x, want %x", kind.Name, got[:n], want[:at])
			}
		}
	}
}
