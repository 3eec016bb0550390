package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/checkpoint/safetensors"
	format "github.com/dlnode/dlnode/internal/format/safetensors"
)

// A checkpoint can share its frozen tensors with version 0 of its run. It then has trainedFile, with the other tensors, in place of
// modelFile. Sharing is only a way to store modelFile: the manifest is the same, and a Store reads and verifies the same bytes.
//
//	version 0, modelFile   │ header │ frozen │ initial │ frozen │ initial │
//	trainedFile                              │ trained │        │ trained │
const trainedFile = "trained.safetensors"

// writeModel writes p, the weights of a snapshot, to dir. It writes only the trained tensors if version 0 has the frozen ones.
func (s *Store) writeModel(dir string, snap *Snapshot, p part) (FileSum, error) {
	if len(snap.Frozen) == 0 {
		return s.writeFile(dir, p)
	}
	trained := safetensors.NewEncoder(slices.DeleteFunc(slices.Clone(snap.Model), func(t Tensor) bool { return snap.Frozen[t.Name] }))
	if _, err := s.writeFile(dir, part{trainedFile, trained.Size(), trained}); err != nil {
		return FileSum{}, err
	}
	if sum, ok := s.readsBackAs(dir, p); ok {
		return sum, nil
	}
	if err := s.fs.RemoveAll(join(dir, trainedFile)); err != nil {
		return FileSum{}, err
	}
	return s.writeFile(dir, p)
}

// readsBackAs reports whether the shared weights in dir equal p, and returns their entry in the manifest. They don't if version 0 is
// missing, corrupt or unreadable.
func (s *Store) readsBackAs(dir string, p part) (FileSum, bool) {
	r, size, err := s.openShared(dir)
	if err != nil {
		return FileSum{}, false
	}
	defer r.Close() // read-only
	sum, err := writePart(&comparer{want: r}, p)
	return sum, err == nil && size == p.size
}

// comparer fails unless what is written to it equals what it reads.
type comparer struct {
	want io.Reader
	buf  []byte
}

func (c *comparer) Write(b []byte) (int, error) {
	c.buf = slices.Grow(c.buf[:0], len(b))[:len(b)]
	n, err := io.ReadFull(c.want, c.buf)
	if err == nil && !bytes.Equal(b, c.buf) {
		err = errors.New("the contents differ")
	}
	return n, err
}

// open opens a file of the checkpoint in dir, however it is stored.
func (s *Store) open(dir, name string) (io.ReadCloser, int64, error) {
	r, size, err := s.fs.Open(join(dir, name))
	if name == modelFile && errors.Is(err, fs.ErrNotExist) {
		if shared, size, sharedErr := s.openShared(dir); !errors.Is(sharedErr, fs.ErrNotExist) {
			return shared, size, sharedErr
		}
	}
	return r, size, err
}

// openShared assembles the modelFile of the checkpoint in dir. The error wraps fs.ErrNotExist only if that has no trainedFile.
func (s *Store) openShared(dir string) (io.ReadCloser, int64, error) {
	trained, trainedSize, err := s.fs.Open(join(dir, trainedFile))
	if err != nil {
		return nil, 0, err
	}
	run, _ := filepath.Split(clean(dir)) // filepath.Dir would alter a URL
	path := join(run+versionName(0), modelFile)
	base, size, err := s.fs.Open(path)
	if err != nil {
		_ = trained.Close() // read-only
		return nil, 0, fmt.Errorf("its frozen tensors are in version 0 of its run: %v (to copy a single checkpoint, use 'dlnode checkpoint tar')", err)
	}
	o := &overlay{base: base, trained: trained}
	if err := o.readHeaders(size, trainedSize); err != nil {
		_ = o.Close() // read-only
		return nil, 0, fmt.Errorf("combining %s with %s: %v", trainedFile, path, err)
	}
	return o, size, nil
}

// overlay reads a safetensors file in which some tensors are replaced by those of another. Both files are sorted by name.
type overlay struct {
	base, trained io.ReadCloser
	header        bytes.Buffer   // of base; what is not read yet
	replaced      []format.Entry // of base; those that are not read completely
	at            int64          // bytes read
}

func (o *overlay) readHeaders(baseSize, trainedSize int64) error {
	all, err := format.ReadHeader(io.TeeReader(o.base, &o.header), baseSize, true)
	if err != nil {
		return err
	}
	trained, err := format.ReadHeader(o.trained, trainedSize, true)
	for _, e := range all {
		if len(trained) > 0 && trained[0].Name == e.Name && trained[0].Size == e.Size {
			o.replaced, trained = append(o.replaced, e), trained[1:]
		}
	}
	if err == nil && len(trained) > 0 {
		err = fmt.Errorf("tensor %q does not match", trained[0].Name)
	}
	return err
}

func (o *overlay) Read(b []byte) (n int, err error) {
	if o.header.Len() > 0 {
		n, err = o.header.Read(b)
	} else {
		n, err = o.base.Read(b)
	}
	start := o.at
	for o.at += int64(n); len(o.replaced) > 0 && o.replaced[0].Offset < o.at; o.replaced = o.replaced[1:] {
		lo, hi := o.replaced[0].Offset, o.replaced[0].Offset+o.replaced[0].Size
		if _, err := io.ReadFull(o.trained, b[max(lo, start)-start:min(hi, o.at)-start]); err != nil {
			return 0, fmt.Errorf("%s: %w", trainedFile, err)
		}
		if hi > o.at {
			break
		}
	}
	return n, err
}

func (o *overlay) Close() error { return errors.Join(o.base.Close(), o.trained.Close()) }
