package checkpoint

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/format/floats"
	format "github.com/dlnode/dlnode/internal/format/safetensors"
)

// assembled reads the modelFile of a checkpoint that shares its frozen tensors. Both of its sources are sorted by name, so it reads each
// once, from start to end.
//
//	version 0, or a base   │ frozen │ initial, if any │ frozen │
//	trainedFile                     │ trained         │        │ trained │
type assembled struct {
	io.Reader
	size   int64
	files  [2]*tensorFile  // with the frozen tensors, and with the trained ones
	base   Entry           // the shared base; zero for version 0
	frozen map[string]bool // the tensors that trainedFile lacks

	trainedSum hash.Hash // of what has been read from trainedFile
}

// assemble opens the modelFile of the checkpoint in dir. The error wraps fs.ErrNotExist only if that has no trainedFile.
func (s *Store) assemble(dir string) (*assembled, error) {
	trained, size, err := s.fs.Open(join(dir, trainedFile))
	if err != nil {
		return nil, err
	}
	a := &assembled{frozen: map[string]bool{}, trainedSum: sha256.New()}
	a.files = [2]*tensorFile{{Closer: io.NopCloser(nil)}, {Reader: io.TeeReader(trained, a.trainedSum), Closer: trained, size: size}}
	if err := a.open(s.fs, dir); err != nil {
		_ = a.Close() // read-only
		return nil, &Damage{Path: dir, File: trainedFile, Reason: "cannot be combined with the frozen tensors: " + err.Error()}
	}
	return a, nil
}

func (a *assembled) open(fsys FS, dir string) error {
	frozen, trained := a.files[0], a.files[1]
	if err := trained.readHeader(); err != nil {
		return err
	}
	metadata, err := format.ReadMetadata(bytes.NewReader(trained.header.Bytes()), trained.size)
	if err != nil {
		return err
	}
	from := join(join(parentOf(dir), versionName(0)), modelFile)
	if base, ok := metadata[format.BaseKey]; ok {
		match := format.BasePath.FindStringSubmatch(base)
		if match == nil {
			return fmt.Errorf("invalid base %q", base)
		}
		a.base = Entry{Path: join(parentOf(parentOf(dir)), match[1]), Manifest: Manifest{Files: []FileSum{{Name: baseFile}}}}
		if !isIndexed(a.base) {
			_ = a.base.Manifest.Files[0].SHA256.UnmarshalText([]byte(match[1][len(basePrefix):])) // it has matched
		}
		from = join(a.base.Path, baseFile)
	}
	r, size, err := fsys.Open(from)
	if err != nil {
		return fmt.Errorf("%w (to copy a single checkpoint, use 'dlnode checkpoint tar')", err)
	}
	frozen.Reader, frozen.Closer, frozen.size = r, r, size
	if a.base.Path != "" {
		a.base.Manifest.Files[0].Size = size
	}
	if err := frozen.readHeader(); err != nil {
		return fmt.Errorf("%s: %w", from, err)
	}
	a.merge(nil)
	return nil
}

// merge sets the content to all tensors, by name. Of two tensors with the same name, the later wins. The frozen tensors
// in omitted are left out.
func (a *assembled) merge(omitted []Tensor) {
	all := slices.Concat(a.files[0].tensors, a.files[1].tensors)
	slices.SortStableFunc(all, func(x, y *storedTensor) int { return strings.Compare(x.Name, y.Name) })
	var entries []format.Entry
	readers := []io.Reader{nil}
	for i, t := range all {
		_, omit := Find(omitted, t.Name)
		if t.skip = omit || i+1 < len(all) && all[i+1].Name == t.Name; !t.skip {
			entries = append(entries, format.Entry{Name: t.Name, Shape: t.Shape, DType: floats.F32})
			a.frozen[t.Name] = t.from == a.files[0]
		}
		readers = append(readers, t)
	}
	prefix, size := format.Prefix(entries, nil)
	readers[0] = bytes.NewReader(prefix)
	a.Reader, a.size = io.MultiReader(readers...), size
}

func (a *assembled) Close() error { return errors.Join(a.files[0].Close(), a.files[1].Close()) }

// tensorFile is an open safetensors file.
type tensorFile struct {
	io.Reader
	io.Closer
	size    int64
	header  bytes.Buffer // the bytes before the data
	tensors []*storedTensor
}

func (f *tensorFile) readHeader() error {
	entries, err := format.ReadHeader(io.TeeReader(f, &f.header), f.size, false)
	for _, e := range entries {
		if !e.DType.Holds(0) {
			return fmt.Errorf("tensor %q has the dtype %s", e.Name, e.DType)
		}
		f.tensors = append(f.tensors, &storedTensor{Entry: e, from: f})
	}
	return err
}

// storedTensor reads the next tensor of a file as float32. Its Size counts the bytes that are left in the file.
type storedTensor struct {
	format.Entry
	from *tensorFile
	skip bool // it is passed over, and reads as empty

	stored, wide floats.Values // the current chunk; a quantized tensor is stored whole, since its blocks may be in another order
	decoded      int           // how many elements of stored have been decoded into wide
	unread       []byte        // of wide
}

func (t *storedTensor) Read(b []byte) (int, error) {
	if len(t.unread) == 0 {
		if t.skip || t.Size == 0 && t.decoded == t.stored.Len() {
			t.stored, t.wide, t.decoded, t.unread = floats.Values{}, floats.Values{}, 0, nil
			return 0, cmp.Or(skip(t.from.Reader, t.Size), io.EOF)
		}
		if err := t.advance(); err != nil {
			return 0, fmt.Errorf("tensor %q: %w", t.Name, err)
		}
	}
	n := copy(b, t.unread)
	t.unread = t.unread[n:]
	return n, nil
}

// advance decodes the next chunk.
func (t *storedTensor) advance() error {
	if t.decoded == t.stored.Len() {
		n := t.DType.Len(t.Size)
		if !t.DType.Quantized() {
			n = min(n, floats.ChunkLen)
		}
		if t.stored.Len() != n {
			t.stored = floats.Make(t.DType, n)
			t.wide = floats.Make(floats.F32, t.stored.DecodeLen())
		}
		if err := t.stored.Read(t.from); err != nil {
			return err
		}
		t.decoded, t.Size = 0, t.Size-t.DType.Bytes(n)
	}
	chunk := t.wide.Slice(0, t.stored.Len()-t.decoded)
	t.stored.Copy(chunk.Float32, t.decoded)
	t.unread, t.decoded = chunk.Bytes(), t.decoded+chunk.Len()
	return nil
}

// skip passes over n bytes that a file is known to have. It reads them only if it can't seek.
func skip(r io.Reader, n int64) (err error) {
	if file, ok := unwatched(r).(io.Seeker); ok {
		_, err = file.Seek(n, io.SeekCurrent)
	} else {
		_, err = io.CopyN(io.Discard, r, n)
	}
	return err
}
