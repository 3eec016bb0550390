package weights

import (
	"bytes"
	"fmt"
	"io"

	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
)

// startsONNX reports whether a file starts with ModelProto.ir_version, a small integer, followed by another field of ModelProto.
func startsONNX(head []byte) bool {
	return len(head) > 2 && head[0] == 1<<3 && head[1] > 0 && head[1] < 64 &&
		bytes.IndexByte([]byte{0x12, 0x1a, 0x22, 0x28, 0x32, 0x3a, 0x42, 0x72}, head[2]) >= 0
}

// listONNX returns the initializers of the graph.
func listONNX(r io.ReaderAt, size int64) (all []Tensor, err error) {
	err = onnxpb.Initializers(r, size, func(t *onnxpb.TensorProto, elements *io.SectionReader) error {
		k := t.Type()
		shape, n, err := t.Shape()
		if err == nil {
			_, err = checkShape(shape)
		}
		switch want := int64(n) * int64(k.Size); {
		case t.DataLocation != 0:
			return fmt.Errorf("tensor %s is stored in an external file; to embed it, run onnx.save(onnx.load(FILE), NEW) in Python", t.Name)
		case k.Name == "":
			return fmt.Errorf("tensor %s has the unsupported dtype %v", t.Name, onnxpb.DataType(t.DataType))
		case err != nil:
			return fmt.Errorf("tensor %s: %w", t.Name, err)
		case elements != nil && elements.Size() != want:
			return fmt.Errorf("tensor %s has %d bytes of data, expected %d", t.Name, elements.Size(), want)
		case elements == nil && n > 0: // varints: the tensor can be listed, but not read
			k.Convert = nil
		}
		all = append(all, Tensor{Name: t.Name, Shape: shape, Type: k.Name, data: data{source: section{elements, 0}, kind: k}})
		return nil
	})
	return all, err
}
