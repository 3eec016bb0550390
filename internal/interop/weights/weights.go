// Package weights reads named tensors from the files of other frameworks: safetensors, NumPy .npy and .npz, PyTorch state dicts
// (torch.save), and ONNX.
//
// [Open] detects the format from the content, not from the file name, and reads only the metadata. [File.Read] reads one tensor as
// float32, so a file may be larger than memory.
//
// Files are untrusted, and nothing in them is ever executed. In PyTorch's pickles, only the constructs that make up tensors are
// interpreted; everything else is rejected. Every length is checked against the file size before memory is allocated, so forged sizes
// and zip bombs cost little.
package weights

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/ndarray"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// File is an open tensor file. Its methods, except Close, are safe for concurrent use.
type File struct {
	format  string
	tensors []Tensor
	files   []*os.File // one, or the shards of a model
}

// Tensor describes a tensor in a file.
type Tensor struct {
	Name  string // unique in its file
	Shape []int  // dimensions, outermost first; empty for a scalar
	Type  string // dtype in the file: "float32", "bfloat16", "int64", ...

	data data
}

// Elements returns the number of elements: the product of the dimensions.
func (t Tensor) Elements() int { return ndarray.Size(t.Shape) }

// Open opens a file and lists its tensors. If the format is not supported, the error says what the file appears to be. The index of
// a sharded model, such as model.safetensors.index.json, is opened as one file with the tensors of all shards. So is the file trained.safetensors
// of a checkpoint, with the shared base that it names.
func Open(path string) (*File, error) {
	if strings.HasSuffix(path, indexSuffix) {
		return openShards(path)
	}
	f, err := openFile(files.OpenRegular, path)
	if err != nil {
		return nil, err
	}
	if err := f.addBase(path); err != nil {
		return nil, errors.Join(fmt.Errorf("the shared base of %s: %w", path, err), f.Close())
	}
	return f, nil
}

func openFile(open func(string) (*os.File, error), path string) (*File, error) {
	file, err := open(path)
	if err != nil {
		return nil, err
	}
	f, err := read(file)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), file.Close())
	}
	f.files = []*os.File{file}
	return f, nil
}

// read detects the format of an open file and lists its tensors.
func read(file *os.File) (*File, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	return parse(file, info.Size())
}

// parse is read for any source of size bytes.
func parse(r io.ReaderAt, size int64) (*File, error) {
	f, err := formatOf(r, size)
	if err != nil {
		return nil, err
	}
	tensors, err := f.list(r, size)
	if err == nil {
		err = checkNames(tensors)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.name, err)
	}
	return &File{format: f.name, tensors: tensors}, nil
}

// checkNames returns an error if there are no tensors or a name is used twice.
func checkNames(tensors []Tensor) error {
	if len(tensors) == 0 {
		return errors.New("the file has no tensors")
	}
	seen := make(map[string]bool, len(tensors))
	for _, t := range tensors {
		if seen[t.Name] {
			return fmt.Errorf("duplicate tensor name %q", t.Name)
		}
		seen[t.Name] = true
	}
	return nil
}

// Format returns the name of the file's format, such as "safetensors".
func (f *File) Format() string { return f.format }

// Tensors returns the tensors in file order. The caller must not modify the slice.
func (f *File) Tensors() []Tensor { return f.tensors }

// Find returns the tensor with the given name, and whether it exists.
func (f *File) Find(name string) (Tensor, bool) {
	i := slices.IndexFunc(f.tensors, func(t Tensor) bool { return t.Name == name })
	if i < 0 {
		return Tensor{}, false
	}
	return f.tensors[i], true
}

// Read returns the elements of one of the file's tensors, row-major. It fails if the file is corrupt, or if an element is not finite
// or float32 can't represent it; float64 values are rounded.
func (f *File) Read(t Tensor) ([]float32, error) {
	x := make([]float32, t.Elements())
	if err := f.ReadInto(x, t); err != nil {
		return nil, err
	}
	return x, nil
}

// ReadInto is like [File.Read], but stores the elements in dst, whose length must be t.Elements(). It needs no memory in
// proportion to the tensor's size, unless the tensor is stored with strides.
func (f *File) ReadInto(dst []float32, t Tensor) error {
	return readInto(dst, t, t.data.fill)
}

// ReadBits is like [File.ReadInto] for a tensor of the Type bfloat16 or float16, but stores the bits of its elements.
func (f *File) ReadBits(dst []uint16, t Tensor) error {
	if t.Type != ndarray.BFloat16.Name && t.Type != ndarray.Float16.Name {
		panic("weights: ReadBits: the tensor is " + t.Type)
	}
	return readInto(dst, t, t.data.copyBits)
}

func readInto[T any](dst []T, t Tensor, fill func([]T, []byte) int) error {
	if t.data.source == nil || len(dst) != t.Elements() {
		panic("weights: the tensor does not come from a file, or dst has the wrong length")
	}
	if err := readData(t.data, dst, t.Shape, fill); err != nil {
		return fmt.Errorf("tensor %s: %w", t.Name, err)
	}
	return nil
}

// Close closes the file.
func (f *File) Close() (err error) {
	for _, file := range f.files {
		err = errors.Join(err, file.Close())
	}
	return err
}
