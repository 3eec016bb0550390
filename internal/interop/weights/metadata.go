package weights

import (
	"io"

	"github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/internal/interop/internal/onnxpb"
)

// The keys that dlnode adds to the metadata of an exported file. The values are the files data.json and job.json of the checkpoint.
const (
	PreprocessingKey = "dlnode.preprocessing"
	JobKey           = "dlnode.job"
)

// Metadata reads the text entries of a safetensors or ONNX file. It returns nil for the other formats.
func (f *File) Metadata() (map[string]string, error) {
	file := f.files[0]
	info, err := file.Stat()
	switch {
	case err != nil:
		return nil, err
	case f.format == "safetensors":
		return safetensors.ReadMetadata(io.NewSectionReader(file, 0, info.Size()), info.Size())
	case f.format == "ONNX":
		return onnxpb.Metadata(file, info.Size())
	}
	return nil, nil
}
