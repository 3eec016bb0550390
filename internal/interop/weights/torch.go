package weights

import (
	"archive/zip"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/format/ndarray"
)

// torch.save writes a zip archive with data.pkl, a pickle of the object, and one file for each storage. Several tensors may share a
// storage:
//
//	NAME/data.pkl     {"conv1.weight": _rebuild_tensor_v2(storage "0", offset, shape, strides, ...), ...}
//	NAME/data/0       elements of storage "0"
//	NAME/byteorder    "little"

// storage is a flat array of elements.
type storage struct {
	kind ndarray.DType
	n    int // number of elements
	key  string
}

// open implements source for a storage that is not yet bound to a file.
func (s storage) open(int64, int64) (io.ReadCloser, error) {
	return nil, fmt.Errorf("the data file of storage %s is missing", s.key)
}

// listTorch returns the tensors in archive z, whose pickle is f.
func listTorch(z *zip.Reader, f *zip.File) ([]Tensor, error) {
	m, err := openMember(f)
	if err != nil {
		return nil, err
	}
	code, err := m.readAll(maxPickle)
	if err != nil {
		return nil, err
	}
	object, err := newTorchPickle(code).run()
	if err != nil {
		return nil, err
	}
	all, err := tensorsOf(object)
	if err != nil {
		return nil, err
	}
	return all, bindStorages(z, path.Dir(f.Name), all)
}

// bindStorages sets the sources of tensors to files in dir.
func bindStorages(z *zip.Reader, dir string, all []Tensor) error {
	files := make(map[string]*zip.File, len(z.File))
	for _, f := range z.File {
		files[f.Name] = f
	}
	big, err := bigEndian(files[path.Join(dir, "byteorder")])
	if err != nil {
		return err
	}
	for i, t := range all {
		from := t.data.source.(storage)
		f := files[path.Join(dir, "data", from.key)]
		if f == nil {
			return fmt.Errorf("tensor %s: its storage %s is missing from the file", t.Name, from.key)
		}
		m, err := openMember(f)
		if err != nil {
			return err
		}
		if want := uint64(from.n) * uint64(from.kind.Size); f.UncompressedSize64 != want {
			return fmt.Errorf("storage %s has %d bytes, expected %d", from.key, f.UncompressedSize64, want)
		}
		all[i].data.source, all[i].data.big = m, big
	}
	return nil
}

// bigEndian reads the byte order. The default is little-endian.
func bigEndian(f *zip.File) (bool, error) {
	if f == nil {
		return false, nil
	}
	b, err := member{File: f}.readAll(16)
	return string(b) == "big", err
}

// newTorchPickle returns an unpickler for the globals that occur in state dicts.
func newTorchPickle(code []byte) *pickle {
	return &pickle{code: code, call: callTorch, persistent: func(id any) (any, error) { return openStorage(id) }}
}

// torchKinds maps storage classes to element types.
var torchKinds = map[global]ndarray.DType{
	"torch.FloatStorage": ndarray.Float32, "torch.DoubleStorage": ndarray.Float64, "torch.HalfStorage": ndarray.Float16, "torch.BFloat16Storage": ndarray.BFloat16,
	"torch.LongStorage": ndarray.Int64, "torch.IntStorage": ndarray.Int32, "torch.ShortStorage": ndarray.Int16, "torch.CharStorage": ndarray.Int8,
	"torch.ByteStorage": ndarray.Uint8, "torch.BoolStorage": ndarray.Bool,
}

// openStorage parses the persistent ID ("storage", type, key, device, number of elements).
func openStorage(id any) (s storage, err error) {
	t, ok := id.(tuple)
	if !ok || len(t) < 5 || t[0] != "storage" {
		return s, errors.New("a persistent ID does not refer to a storage")
	}
	name, _ := t[1].(global)
	key, isText := t[2].(string)
	n, isNumber := t[4].(int64)
	k, known := torchKinds[name]
	if !known {
		return s, fmt.Errorf("unsupported storage type %.100s", string(name))
	}
	if !isText || !isNumber || n < 0 || n > maxElements || strings.ContainsAny(key, `/\`) {
		return s, fmt.Errorf("corrupt pickle: invalid storage %.40q with %d elements", key, n)
	}
	return storage{k, int(n), key}, nil
}

// callTorch builds the values that state dicts consist of. It is the only place where a pickle's function calls are interpreted.
func callTorch(function global, args tuple) (any, error) {
	switch function {
	case "collections.OrderedDict":
		return orderedDict(args)
	case "torch._utils._rebuild_tensor_v2":
		return rebuildTensor(args)
	case "torch._utils._rebuild_parameter", "torch._utils._rebuild_parameter_with_state":
		if len(args) > 0 {
			return args[0], nil
		}
	case "torch.Size", "torch.device", "collections.Counter", "__builtin__.set", "builtins.set", "__builtin__.complex", "builtins.complex",
		"__builtin__.bytearray", "builtins.bytearray":
		return ignored{}, nil // what torch.load accepts with weights_only, for example in the state of a scheduler
	case "numpy.core.multiarray.scalar", "numpy._core.multiarray.scalar", "numpy.dtype", "_codecs.encode":
		return ignored{}, nil // for example the best score
	}
	return nil, fmt.Errorf("the file contains more than tensors: it calls the Python function %.200s, which is never executed (save it with torch.save(model.state_dict(), FILE))", string(function))
}

// orderedDict returns an empty dict, or one built from a list of pairs.
func orderedDict(args tuple) (any, error) {
	d := &dict{}
	if len(args) == 0 {
		return d, nil
	}
	pairs, ok := args[0].(*list)
	if !ok {
		return nil, errors.New("the argument of OrderedDict is not a list")
	}
	for _, item := range pairs.items {
		pair, ok := asItems(item)
		if !ok || len(pair) != 2 {
			return nil, errors.New("an item of OrderedDict is not a pair")
		}
		d.keys, d.values = append(d.keys, pair[0]), append(d.values, pair[1])
	}
	return d, nil
}

func asItems(v any) ([]any, bool) {
	switch v := v.(type) {
	case tuple:
		return v, true
	case *list:
		return v.items, true
	}
	return nil, false
}

// rebuildTensor parses (storage, offset, shape, strides, ...). The tensor has no name yet.
func rebuildTensor(args tuple) (any, error) {
	if len(args) < 4 {
		return nil, errors.New("a tensor has no shape or strides")
	}
	from, isStorage := args[0].(storage)
	offset, isNumber := args[1].(int64)
	shape, hasShape := lengths(args[2])
	strides, hasStrides := lengths(args[3])
	if !isStorage || !isNumber || !hasShape || !hasStrides || len(shape) != len(strides) {
		return nil, errors.New("a tensor has an invalid storage, shape or strides")
	}
	if err := checkStrides(from.n, offset, shape, strides); err != nil {
		return nil, err
	}
	t := Tensor{Shape: shape, Type: from.kind.Name, data: data{source: from, kind: from.kind}}
	if t.Elements() == 0 {
		return t, nil
	}
	t.data.offset = offset * int64(from.kind.Size)
	if !isContiguous(shape, strides) {
		t.data.strides = strides
	}
	return t, nil
}

// lengths parses a tuple of dimensions or strides.
func lengths(v any) (out []int, ok bool) {
	t, ok := v.(tuple)
	if !ok {
		return nil, false
	}
	for _, item := range t {
		n, ok := item.(int64)
		if !ok || n < 0 || n > maxElements {
			return nil, false
		}
		out = append(out, int(n))
	}
	return out, true
}

// checkStrides checks that a tensor fits in a storage of have elements and does not overlap itself.
func checkStrides(have int, offset int64, shape, strides []int) error {
	n, err := checkShape(shape)
	if err != nil || n == 0 {
		return err
	}
	last, inside := offset, offset >= 0 && offset < int64(have)
	for i, d := range shape {
		if inside {
			last += int64(d-1) * int64(strides[i]) // less than 2^31 + 2^62
			inside = last < int64(have)
		}
	}
	if !inside {
		return fmt.Errorf("a tensor with shape %v, strides %v and offset %d exceeds its storage of %d elements", shape, strides, offset, have)
	}
	if span(shape, strides) < n {
		return fmt.Errorf("a tensor with shape %v and strides %v has overlapping elements: save tensor.contiguous() instead", shape, strides)
	}
	return nil
}

// isContiguous reports whether strides are those of a row-major array. The stride of an axis of size 1 is irrelevant.
func isContiguous(shape, strides []int) bool {
	for i, s := range ndarray.Strides(shape) {
		if shape[i] > 1 && strides[i] != s {
			return false
		}
	}
	return true
}

// wrappers are the keys under which training scripts save the model's state dict next to the optimizer's.
var wrappers = []string{"state_dict", "model_state_dict", "model"}

// tensorsOf returns the tensors in an object, named by their key paths, such as "layer1.0.conv1.weight".
func tensorsOf(object any) ([]Tensor, error) {
	if d, ok := object.(*dict); ok {
		for i, key := range d.keys {
			if name, ok := key.(string); ok && slices.Contains(wrappers, name) {
				if inside, ok := d.values[i].(*dict); ok {
					object = inside
				}
			}
		}
	}
	c := &collector{room: maxPickle}
	c.collect("", object, 0)
	if c.room < 0 {
		return nil, errors.New("the object is cyclic or too large")
	}
	return c.tensors, nil
}

// collector walks an object that may have cycles or many references to the same value.
type collector struct {
	tensors []Tensor
	room    int // remaining budget for names, in bytes
}

// maxNested is the maximum nesting depth of a tensor.
const maxNested = 16

func (c *collector) collect(name string, v any, depth int) {
	if c.room -= 1 + len(name); c.room < 0 || depth > maxNested {
		return
	}
	switch v := v.(type) {
	case Tensor:
		v.Name = name
		if name == "" {
			v.Name = "tensor"
		}
		c.tensors = append(c.tensors, v)
	case *dict:
		for i, key := range v.keys {
			switch key := key.(type) {
			case string:
				c.below(name, key, v.values[i], depth)
			case int64:
				c.below(name, strconv.FormatInt(key, 10), v.values[i], depth)
			}
		}
	case *list:
		c.items(name, v.items, depth)
	case tuple:
		c.items(name, v, depth)
	}
}

func (c *collector) items(name string, items []any, depth int) {
	for i, item := range items {
		c.below(name, strconv.Itoa(i), item, depth)
	}
}

// below collects the value of one key of the named object.
func (c *collector) below(name, key string, v any, depth int) {
	if name != "" && c.room > 0 {
		key = name + "." + key
	}
	c.collect(key, v, depth+1)
}
