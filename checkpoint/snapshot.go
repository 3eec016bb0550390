package checkpoint

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/pieces"
	"github.com/dlnode/dlnode/internal/format/tensorfile"
)

// Tensor is a named array of float32. It has these fields:
//
//	Name  string    not empty, UTF-8, unique within a file
//	Shape []int     dimensions, outermost first; empty for a scalar
//	Data  []float32 row-major; its length is the product of Shape
type Tensor = tensorfile.Tensor

// Snapshot is a complete training state: everything a node needs to resume the run.
//
// The caller must not modify a snapshot while this package uses it. This package never modifies one.
type Snapshot struct {
	Trajectory [32]byte // the run fingerprint
	Transition uint64   // the state version: the number of state changes since the start of the run
	Step       uint64   // optimizer steps so far
	Epoch      int      // epochs started; not negative

	Meta []byte // canonical JSON of the state other than tensors: history, exponents, early stopping
	Job  []byte // canonical JSON of the job fields that affect the result
	Data []byte // canonical JSON of the preprocessing and class names; nil if unknown

	Model []Tensor // parameters, in any order; names are unique
	State []Tensor // the other tensors: optimizer state, best weights

	// Frozen names the tensors of Model that Store.Save may share with version 0 of the run instead of writing them again. With
	// SharedBase, it writes them once for the whole store instead, in 16 bits where that is exact. Both fields are optional and affect no
	// digest. A snapshot that was read has them only if its checkpoint has a shared base.
	Frozen     map[string]bool
	SharedBase bool

	// BaseIndex has the hashes of the frozen tensors, or is empty until they are needed. Unless it is nil, a shared
	// base is named after them, and a [Writer] stores the snapshot without the SHA-256 of its model (see
	// [Store.Complete]). If the snapshot is Intermediate, a Writer does not even compare the stored base with the
	// frozen tensors. Set BaseIndex to nil if you modify the frozen tensors. Neither field affects a digest.
	BaseIndex    pieces.Index
	Intermediate bool

	// Sums has the [Manifest.TensorSums] of these tensors, if they are known, so that they are not hashed again. An
	// entry with another size than its file is ignored. Set Sums to nil if you modify a tensor.
	Sums []FileSum
}

// Widened returns the snapshot with the elements of all tensors in Data. It copies only the tensors in Half or Blocks.
// s may be nil.
func (s *Snapshot) Widened() *Snapshot {
	if s == nil || !slices.ContainsFunc(s.Model, func(t Tensor) bool { return t.Values().Type() != floats.F32 }) {
		return s
	}
	wide := *s
	wide.Model, wide.BaseIndex = nil, nil
	for _, t := range s.Model {
		wide.Model = append(wide.Model, t.Widened())
	}
	return &wide
}

// Find returns the tensor with the given name, and whether it exists.
func Find(tensors []Tensor, name string) (Tensor, bool) {
	for _, t := range tensors {
		if t.Name == name {
			return t, true
		}
	}
	return Tensor{}, false
}

// Digest returns the digest of the state: the SHA-256 of the manifest, which contains the SHA-256 of each file. It reads the tensors
// once. It panics if the snapshot is invalid, for example if a tensor has no name or the wrong length.
func Digest(s *Snapshot) [32]byte { return Describe(s).Digest() }

// ModelDigest returns the SHA-256 of the file model.safetensors, by which runs are compared.
func ModelDigest(s *Snapshot) [32]byte {
	sum, _ := writePart(io.Discard, modelPart(s)) // that writer never fails
	return sum.SHA256
}

// The files of a checkpoint, in the order in which they are written.
const (
	jobFile      = "job.json"
	dataFile     = "data.json"
	metaFile     = "meta.json"
	modelFile    = "model.safetensors"
	stateFile    = "state.safetensors"
	manifestFile = "manifest.json"
)

// part is a file to be written.
type part struct {
	name    string
	size    int64
	content content
}

// content is the bytes of a file.
type content interface {
	io.WriterTo
	Pieces() [][]byte
}

// parts returns the files of a snapshot in manifest order, without the manifest itself.
func parts(s *Snapshot) []part {
	if s.Epoch < 0 {
		panic(fmt.Sprintf("checkpoint: epoch %d of a snapshot is negative", s.Epoch))
	}
	state := tensorfile.NewEncoder(s.State)
	ps := []part{{jobFile, int64(len(s.Job)), plain(s.Job)}}
	if len(s.Data) > 0 {
		ps = append(ps, part{dataFile, int64(len(s.Data)), plain(s.Data)})
	}
	return append(ps,
		part{metaFile, int64(len(s.Meta)), plain(s.Meta)},
		modelPart(s),
		part{stateFile, state.Size(), state}.withSum(s.Sums),
	)
}

func modelPart(s *Snapshot) part {
	model := tensorfile.NewEncoder(s.Model)
	return part{modelFile, model.Size(), model}.withSum(s.Sums)
}

// plain is the content of a small file.
type plain []byte

// WriteTo implements io.WriterTo.
func (p plain) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(p)
	return int64(n), err
}

// Pieces returns the content in one piece.
func (p plain) Pieces() [][]byte { return [][]byte{p} }

// writeAll calls write for each file of a snapshot, the manifest last, and returns the manifest.
func writeAll(s *Snapshot, ps []part, write func(part) (FileSum, error)) (Manifest, error) {
	var sums []FileSum
	for _, p := range ps {
		sum, err := write(p)
		if err != nil {
			return Manifest{}, err
		}
		sums = append(sums, sum)
	}
	m := newManifest(s, sums)
	encoded := m.Encode()
	_, err := write(part{manifestFile, int64(len(encoded)), plain(encoded)})
	return m, err
}

// writePart writes a file and returns its entry in the manifest.
func writePart(w io.Writer, p part) (FileSum, error) {
	if known, ok := p.content.(summed); ok {
		n, err := known.WriteTo(w)
		return FileSum{Name: p.name, Size: n, SHA256: known.sum}, err
	}
	var n int64
	sum, err := hashWrites(p.size, func(h io.Writer) (err error) {
		n, err = p.content.WriteTo(io.MultiWriter(w, h))
		return err
	})
	if err == nil && n != p.size {
		panic(fmt.Sprintf("checkpoint: %s has %d bytes, want %d", p.name, n, p.size))
	}
	return FileSum{Name: p.name, Size: n, SHA256: sum}, err
}

// readPart decodes a file into its field of the snapshot. r must have exactly size bytes.
func readPart(s *Snapshot, model tensorfile.Decoder, name string, r io.Reader, size int64) error {
	var err error
	switch name {
	case jobFile:
		s.Job, err = readAll(r, size)
	case dataFile:
		s.Data, err = readAll(r, size)
	case metaFile:
		s.Meta, err = readAll(r, size)
	case modelFile:
		s.Model, err = model.Read(r, size)
	case stateFile:
		s.State, err = tensorfile.Read(r, size)
	default:
		err = errors.New("not a checkpoint file")
	}
	return err
}

func readAll(r io.Reader, size int64) ([]byte, error) {
	b := make([]byte, size)
	_, err := io.ReadFull(r, b)
	return b, err
}
