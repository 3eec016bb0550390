package dataset

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"sync"

	"github.com/dlnode/dlnode/dataset/pack"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/data/cachefs"
)

// packed is a dataset that is read from a pack.
type packed struct {
	recordMeta
	r      *pack.Reader
	at     string    // directory, for messages
	width  int       // length of x
	tokens int       // token IDs are less than this
	recs   sync.Pool // *[]byte of a record
	digest [sha256.Size]byte

	counts   []int     // samples per class; nil if unknown
	manifest *manifest // the manifest, for a training set; nil for a test set
	remote   bool      // samples are downloaded on demand
}

// newPacked decodes and validates the metadata of a pack.
func newPacked(r *pack.Reader) (*packed, error) {
	d := &packed{r: r}
	if err := json.Unmarshal(r.Index().Meta, &d.recordMeta); err != nil {
		return nil, fmt.Errorf("meta: %w", err)
	}
	n, err := d.payload()
	if err == nil && n != r.RecordLen()-8 {
		err = fmt.Errorf("records have %d bytes besides the id, want %d for input %v and target %d",
			r.RecordLen()-8, n, d.packMeta.Info.Input, d.packMeta.Info.Target)
	}
	if err == nil {
		err = d.Info().checkSteps(d.Info().Preprocess)
	}
	if err == nil && d.Text != nil {
		err = d.Text.validate(d.packMeta.Info, r.Index().Records)
	}
	if err != nil {
		return nil, fmt.Errorf("meta: %w", err)
	}
	if d.Encoding == inBytes && d.packMeta.Info.Preprocess == nil {
		d.packMeta.Info.Preprocess = imageSteps(d.packMeta.Info.Input)
	}
	d.tokens = maxToken
	if p := d.packMeta.Info.Preprocess; p != nil && p.Text != nil {
		d.tokens = p.Text.Vocabulary()
	} else if d.Text != nil {
		d.tokens = d.packMeta.Info.Classes
	}
	d.width = d.packMeta.Info.InputLen()
	d.recs.New = func() any {
		b := make([]byte, r.RecordLen())
		return &b
	}
	return d, nil
}

func (d *packed) Len() int {
	if d.Text != nil {
		train, held := d.Text.samples(d.width)
		return train + held
	}
	return d.r.Index().Records
}

func (d *packed) Info() Info { return d.packMeta.Info }

func (d *packed) ID(i int) uint64 {
	if d.Text != nil {
		return uint64(i)
	}
	return d.r.ID(i)
}

func (d *packed) Weights() bool        { return d.r.Weights() != nil }
func (d *packed) Weight(i int) float32 { return d.r.Weights()[i] }

func (d *packed) Read(i int, x, y []float32) (uint64, error) {
	return d.readContext(context.Background(), i, x, y)
}

func (d *packed) readContext(ctx context.Context, i int, x, y []float32) (uint64, error) {
	checkRead(d.packMeta.Info, d.width, d.Len(), i, x, y)
	if d.Text != nil {
		return d.ID(i), d.window(ctx, d.Text.begin(i, d.width), x, y)
	}
	rec := d.recs.Get().(*[]byte)
	defer d.recs.Put(rec)
	payload, err := d.r.ReadContext(ctx, i, *rec)
	if err != nil {
		return 0, err
	}
	getFloats(y, payload)
	d.values(payload[4*len(y):], x)
	if err := d.checkSample(x, y); err != nil {
		return 0, fmt.Errorf("%s: record %d: %w", d.at, i, err)
	}
	return d.r.ID(i), nil
}

// checkSample validates a sample against Info. A checksum only shows that the record is unchanged since it was written.
func (d *packed) checkSample(x, y []float32) error {
	if err := d.packMeta.Info.checkTarget(y); err != nil {
		return err
	}
	switch d.Encoding {
	case inFloats, inParts:
		return checkFinite("input", x)
	case inTokens:
		for j, v := range x {
			if !(v >= 0 && v < float32(d.tokens)) {
				return fmt.Errorf("input %d is %v, want a token id from 0 to %d", j, v, d.tokens-1)
			}
		}
	}
	return nil
}

// values converts stored values to x.
func (d *packed) values(b []byte, x []float32) {
	switch d.Encoding {
	case inBytes:
		kernel.Unit(x, b[:len(x)])
	case inFloats, inParts:
		n := d.pixels()
		kernel.Unit(x[:n], b[:n])
		getFloats(x[n:], b[n:])
	case inTokens:
		for j := range x {
			x[j] = float32(int32(binary.LittleEndian.Uint32(b[4*j:])))
		}
	}
}

func (d *packed) Fingerprint() [sha256.Size]byte { return d.digest }

// Close closes the files of the pack.
func (d *packed) Close() error { return d.r.Close() }

// fingerprint hashes every record. The same content has the same fingerprint in memory and in IDX files.
func (d *packed) fingerprint() ([sha256.Size]byte, error) {
	info := d.packMeta.Info
	classed := info.Target == 1 && !info.Sequence && info.Classes >= 1 && info.Classes <= 256
	name := string(d.Encoding)
	if d.Encoding == inBytes && !classed {
		name += " float32"
	}
	if d.Weights() {
		name += ", weights"
	}
	f := newFingerprinter(name, info, d.Len())
	if d.Text != nil {
		f.add(fmt.Appendf(f.buf, "text of %d tokens, %d for validation\n", d.Text.Tokens, d.Text.Held))
	}
	err := d.r.Each(context.Background(), 0, d.r.Index().Records, func(i int, payload []byte) error {
		if d.Text != nil {
			f.add(append(f.buf, payload...))
			return nil
		}
		y, x := payload[:4*info.Target], payload[4*info.Target:]
		if d.Encoding == inBytes && classed {
			class := math.Float32frombits(binary.LittleEndian.Uint32(y))
			if !isClass(class, info.Classes) {
				return fmt.Errorf("record %d: class id is %v, want an integer from 0 to %d", i, class, info.Classes-1)
			}
			f.raw(d.ID(i), []byte{byte(class)}, x)
		} else {
			f.raw(d.ID(i), x, y)
		}
		if d.Weights() {
			f.weight(d.Weight(i))
		}
		return nil
	})
	if err != nil {
		return [sha256.Size]byte{}, err
	}
	return f.sum(), nil
}

// packedBelow returns the packed dataset that d is a view of, or nil.
func packedBelow(d Dataset) *packed {
	switch d := d.(type) {
	case *packed:
		return d
	case *slice:
		return packedBelow(d.base)
	case *relabeled:
		return packedBelow(d.base)
	}
	return nil
}

// openSet opens a packed dataset in a directory.
func openSet(dir string) (train, test Dataset, err error) {
	path := filepath.Join(dir, manifestName)
	text, err := cachefs.ReadFile(path, maxManifestBytes)
	if errors.As(err, new(*fs.PathError)) {
		return nil, nil, err
	}
	var s *manifest
	if err == nil {
		s, err = decodeManifest(text)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	return s.open(func(name string, want manifestPart) (*packed, error) { return openPart(filepath.Join(dir, name), want) })
}

// open opens the training set and the test set, if there is one. After an error, neither is open.
func (s *manifest) open(part func(name string, want manifestPart) (*packed, error)) (Dataset, Dataset, error) {
	train, err := part("train", s.Train)
	if err != nil {
		return nil, nil, err
	}
	train.manifest = s
	if s.Test == nil {
		return train, nil, nil
	}
	test, err := part("test", *s.Test)
	if err != nil {
		return nil, nil, errors.Join(err, train.Close())
	}
	return train, test, nil
}

// openPart opens the pack in a directory.
func openPart(dir string, want manifestPart) (*packed, error) {
	r, err := pack.Open(dir)
	if err != nil {
		return nil, err
	}
	return checkPart(r, dir, want)
}

// checkPart returns the dataset of a pack if the pack has the expected digest.
func checkPart(r *pack.Reader, at string, want manifestPart) (*packed, error) {
	var err error
	if r.Sum() != want.Index {
		err = fmt.Errorf("the index checksum is %v, expected %v according to %s", r.Sum(), want.Index, manifestName)
	}
	var d *packed
	if err == nil {
		d, err = newPacked(r)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", at, err), r.Close())
	}
	d.at, d.digest = at, want.Fingerprint
	if len(want.Classes) == d.Info().Classes {
		d.counts = want.Classes
	}
	return d, nil
}
