package task

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// ReadProgramTensors fills tensors from a safetensors file, which must have each with the same name, shape and type.
// Unlike the weights of layers, they may be infinite or NaN, as the start of a running minimum is.
func ReadProgramTensors(path string, all []checkpoint.Tensor) (err error) {
	f, err := files.OpenStored(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	entries, err := safetensors.ReadHeader(f, info.Size(), false)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	byName := make(map[string]safetensors.Entry, len(entries))
	for _, e := range entries {
		byName[e.Name] = e
	}
	for _, x := range all {
		stored, isStored := byName[x.Name]
		values := x.Values()
		switch {
		case !isStored:
			return fmt.Errorf("%s has no tensor %s", path, x.Name)
		case !slices.Equal(stored.Shape, x.Shape):
			const text = "%s: shape mismatch: %s is %v, but the program needs %v"
			return fmt.Errorf(text, path, x.Name, stored.Shape, x.Shape)
		case stored.DType != values.Type() || stored.Size != values.Type().Bytes(values.Len()):
			const text = "%s: %s has the dtype %s, but the program needs %s"
			return fmt.Errorf(text, path, x.Name, stored.DType, values.Type())
		}
		if err := values.Read(io.NewSectionReader(f, stored.Offset, stored.Size)); err != nil {
			return fmt.Errorf("%s: tensor %s: %w", path, x.Name, err)
		}
	}
	return nil
}
