package dataset

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"sync"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/data/access"
	"github.com/dlnode/dlnode/internal/data/decoded"
	"github.com/dlnode/dlnode/internal/data/pack"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// packed is a dataset that is read from a pack.
type packed struct {
	packMeta
	r      *pack.Reader
	at     string    // directory, for messages
	width  int       // length of x
	stored int       // values of x in a record, which are fewer if it is compact
	tokens int       // token IDs are less than this
	recs   sync.Pool // *[]byte of a record
	digest [sha256.Size]byte

	counts   []int         // samples per class; nil if unknown
	manifest *manifest     // the manifest, for a training set; nil for a test set
	set      *manifest     // the manifest, for both
	guard    *access.Guard // nil unless the samples are in a bucket
	remote   bool          // samples are downloaded on demand
	inUse    io.Closer     // see decoded.MarkInUse; nil if remote
}

// readMeta decodes and validates the metadata of the pack.
func (d *packed) readMeta() error {
	if err := json.Unmarshal(d.r.Index().Meta, &d.packMeta); err != nil {
		return err
	}
	info := &d.packMeta.Info
	n, err := d.payload()
	if err != nil {
		return err
	}
	if have := d.r.RecordLen() - 8; have != n {
		return fmt.Errorf("records have %d bytes besides the id, want %d for input %v and target %d", have, n, info.Input, info.Target)
	}
	if d.r.Index().Lengths != nil && d.Encoding != inChats {
		return fmt.Errorf("records vary in length, want a fixed length for the encoding %s", d.Encoding)
	}
	if err := info.checkSteps(info.Preprocess); err != nil {
		return err
	}
	if d.Encoding == inBytes && info.Preprocess == nil {
		info.Preprocess = imageSteps(info.Input)
	}
	d.width, d.tokens = info.InputLen(), maxToken
	d.stored = d.width
	if d.Compact {
		d.stored = tabular.CompactLen(info.Preprocess.Table)
	}
	if p := info.Preprocess; p != nil && p.Text != nil {
		d.tokens = p.Text.Vocabulary()
	} else if d.Text != nil {
		d.tokens = info.Classes
	}
	if d.Text != nil {
		return d.Text.validate(*info, d.r.Index().Records)
	}
	return nil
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
	if err := d.decode(x, y, payload); err != nil {
		return 0, fmt.Errorf("%s: record %d: %w", d.at, i, err)
	}
	return d.r.ID(i), nil
}

// decode fills x and y from the payload of a record, and validates them.
func (d *packed) decode(x, y []float32, payload []byte) error {
	if d.Encoding == inChats {
		return readChat(x, y, payload, d.packMeta.Info.Classes)
	}
	getFloats(y, payload)
	d.values(payload[4*len(y):], x[:d.stored])
	if err := d.checkSample(x[:d.stored], y); err != nil || !d.Compact {
		return err
	}
	return tabular.Expand(d.packMeta.Info.Preprocess.Table, x, d.stored)
}

// checkSample validates a sample against Info. A checksum only shows that the record is unchanged since it was written.
func (d *packed) checkSample(x, y []float32) error {
	if err := d.packMeta.Info.checkTarget(y); err != nil {
		return err
	}
	switch d.Encoding {
	case inFloats, inParts:
		return checkFinite("input", x)
	case inArrays:
		if !d.Nonfinite {
			return checkFinite("input", x)
		}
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
	case inArrays:
		d.getInputs(x, b)
	case inTokens:
		for j := range x {
			x[j] = float32(int32(binary.LittleEndian.Uint32(b[4*j:])))
		}
	}
}

func (d *packed) Fingerprint() [sha256.Size]byte { return d.digest }

// Close closes the files of the pack.
func (d *packed) Close() error {
	if d.inUse == nil {
		return d.r.Close()
	}
	return errors.Join(d.r.Close(), d.inUse.Close())
}

// fingerprint hashes every record. The same content has the same fingerprint in memory and in IDX files.
func (d *packed) fingerprint() ([sha256.Size]byte, error) {
	if d.Encoding == inArrays {
		return d.fingerprintOfBlocks(d.r.Index()), nil
	}
	info := d.packMeta.Info
	classed := info.Target == 1 && !info.Sequence && info.Classes >= 1 && info.Classes <= 256
	name := string(d.Encoding)
	if d.Encoding == inBytes && !classed {
		name += " float32"
	}
	if d.Weights() {
		name += ", weights"
	}
	if d.Compact { // equal indices stand for other vectors if the columns have other numbers of categories
		sizes := mapped(info.Preprocess.Table.Columns, func(c Column) int { return len(c.Names) })
		name += fmt.Sprint(", categories ", sizes)
	}
	f := newFingerprinter(name, info, d.Len())
	if d.Text != nil {
		fmt.Fprintf(f, "text of %d tokens, %d for validation\n", d.Text.Tokens, d.Text.Held)
	}
	var prefix [binary.MaxVarintLen32]byte
	err := d.r.Each(context.Background(), 0, d.r.Index().Records, func(i int, payload []byte) error {
		if d.Text != nil {
			f.raw(payload)
			return nil
		}
		switch target := 4 * info.Target; {
		case d.Encoding == inChats:
			f.record(d.ID(i), binary.AppendUvarint(prefix[:0], uint64(len(payload))), payload)
		case d.Encoding == inBytes && classed:
			class := math.Float32frombits(binary.LittleEndian.Uint32(payload))
			if !isClass(class, info.Classes) {
				return fmt.Errorf("record %d: class id is %v, want an integer from 0 to %d", i, class, info.Classes-1)
			}
			f.record(d.ID(i), append(prefix[:0], byte(class)), payload[target:])
		default:
			f.record(d.ID(i), payload[target:], payload[:target])
		}
		if d.Weights() {
			f.floats(d.r.Weights()[i : i+1])
		}
		return nil
	})
	return f.sum(), err
}

// packedBelow returns the packed dataset that d is a view of, or nil.
func packedBelow(d Dataset) *packed {
	if v, ok := d.(interface{ viewed() *view }); ok {
		return packedBelow(v.viewed().base)
	}
	p, _ := d.(*packed)
	return p
}

// openSet opens a packed dataset in a directory.
func openSet(dir string) (train, test Dataset, err error) {
	path := filepath.Join(dir, manifestName)
	text, err := files.ReadRegular(path, maxManifestBytes)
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
	s.dir = dir
	return s.open(func(name string, want manifestPart) (*packed, error) { return openPart(filepath.Join(dir, name), want) })
}

// open opens the training set and the test set, if there is one. After an error, neither is open.
func (s *manifest) open(part func(name string, want manifestPart) (*packed, error)) (Dataset, Dataset, error) {
	train, err := part(partNames[0], s.Train)
	if err != nil {
		return nil, nil, err
	}
	train.manifest, train.set = s, s
	if s.Test == nil {
		return train, nil, nil
	}
	test, err := part(partNames[1], *s.Test)
	if err != nil {
		return nil, nil, errors.Join(err, train.Close())
	}
	test.set = s
	return train, test, nil
}

// openPart opens the pack in a directory.
func openPart(dir string, want manifestPart) (*packed, error) {
	inUse, err := decoded.MarkInUse(filepath.Dir(dir))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	r, err := pack.Open(dir)
	if err != nil {
		return nil, errors.Join(err, inUse.Close())
	}
	d, err := checkPart(r, dir, want)
	if err != nil {
		return nil, errors.Join(err, inUse.Close())
	}
	d.inUse = inUse
	return d, nil
}

// checkPart returns the dataset of a pack if the pack has the expected digest.
func checkPart(r *pack.Reader, at string, want manifestPart) (*packed, error) {
	if r.Sum() != want.Index {
		return nil, errors.Join(fmt.Errorf("%s: the index checksum is %v, expected %v according to %s", at, r.Sum(), want.Index, manifestName), r.Close())
	}
	d := &packed{r: r, at: at, digest: want.Fingerprint}
	d.recs.New = func() any { return new(make([]byte, r.RecordLen())) }
	if err := d.readMeta(); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: meta: %w", at, err), r.Close())
	}
	if len(want.Classes) == d.Info().Classes {
		d.counts = want.Classes
	}
	return d, nil
}
