package weights

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
)

// format is a tensor file format.
type format struct {
	name string
	list func(r io.ReaderAt, size int64) ([]Tensor, error)
}

// headBytes is the number of bytes that are read to detect the format.
const headBytes = 1 << 12

// formatOf detects the format of a file. If it is not supported, the error says what the file appears to be.
func formatOf(r io.ReaderAt, size int64) (format, error) {
	head := make([]byte, min(size, headBytes))
	if _, err := r.ReadAt(head, 0); err != nil && err != io.EOF {
		return format{}, err
	}
	begins := func(with string) bool { return bytes.HasPrefix(head, []byte(with)) }
	switch {
	case len(head) == 0:
		return format{}, errors.New("the file is empty")
	case begins("PK\x03\x04"), begins("PK\x05\x06"):
		return formatOfZip(r, size)
	case begins("\x93NUMPY"):
		return format{"npy", listNPY}, nil
	case begins(torchMagic):
		return format{"PyTorch (older than 1.6)", listOldTorch}, nil
	case len(head) > 9 && head[8] == '{' && head[6]|head[7] == 0:
		return format{"safetensors", listSafetensors}, nil
	}
	if what := diagnose(head); what != "" {
		return format{}, errors.New(what)
	}
	if startsONNX(head) {
		return format{"ONNX", listONNX}, nil
	}
	return format{}, fmt.Errorf("unknown file format, starting with bytes % x (expected safetensors, npy, npz, PyTorch .pt or .pth, or ONNX)", head[:min(len(head), 8)])
}

// kerasHint explains how to export weights from Keras.
const kerasHint = `Keras HDF5 files are not supported. Convert the weights in Python, with safetensors installed:
  from safetensors.numpy import save_file
  save_file({w.path: w.numpy() for w in keras.models.load_model("FILE").weights}, "model.safetensors")`

// diagnose recognizes files that are commonly mistaken for weights and returns an explanation, or "".
func diagnose(head []byte) string {
	text := strings.ToLower(strings.TrimSpace(string(head[:min(len(head), 200)])))
	switch {
	case bytes.Contains(head, []byte("\x89HDF\r\n\x1a\n")):
		return kerasHint
	case strings.HasPrefix(text, "version https://git-lfs"):
		return "this is a Git LFS pointer, not the file itself: download it with git lfs pull"
	case strings.HasPrefix(text, "<!doctype html"), strings.HasPrefix(text, "<html"):
		return "this is a web page, not a weights file: download the file again"
	case strings.HasPrefix(text, "{"):
		return "this is a JSON file, not a weights file (the name of the index of a sharded model must end in " + indexSuffix + ")"
	case bytes.HasPrefix(head, []byte("GGUF")):
		return "this is a GGUF file, which holds a whole model: name it in --from or in pretrained.from"
	case bytes.HasPrefix(head, []byte("\x1f\x8b")):
		return "the file is gzip-compressed: decompress it first"
	case bytes.HasPrefix(head, []byte("\x80")):
		return "this is a pickle, but not a PyTorch file (expected a file written by torch.save or numpy.savez)"
	}
	return ""
}

// formatOfZip detects the format of a zip archive.
func formatOfZip(r io.ReaderAt, size int64) (format, error) {
	z, err := zip.NewReader(r, size)
	if err != nil {
		return format{}, fmt.Errorf("the file is corrupt or truncated: %w", err)
	}
	arrays := false
	for _, m := range z.File {
		switch {
		case path.Base(m.Name) == "data.pkl":
			return format{"PyTorch", func(io.ReaderAt, int64) ([]Tensor, error) { return listTorch(z, m) }}, nil
		case strings.HasSuffix(m.Name, ".h5"):
			//lint:ignore ST1005 Keras is a name
			return format{}, errors.New(kerasHint)
		}
		arrays = arrays || strings.HasSuffix(m.Name, ".npy")
	}
	if !arrays {
		return format{}, errors.New("the zip archive contains no tensors (expected a file written by numpy.savez or torch.save)")
	}
	return format{"npz", func(io.ReaderAt, int64) ([]Tensor, error) { return listNPZ(z) }}, nil
}
