package dataset

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/dataset/pack"
	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// encoding is how x is stored in a record. y comes before it, as float32.
type encoding string

const (
	inBytes  encoding = "uint8/255" // a byte b stands for float32(b)/255
	inFloats encoding = "float32"
	inTokens encoding = "int32"              // whole numbers below 2^24
	inParts  encoding = "uint8/255, float32" // the pictures that a table names as inBytes, then its numbers as inFloats

	// Token ids of a text, whose windows are the samples: see stream. If there are more of them, they are inTokens.
	inTokens8  encoding = "uint8"
	inTokens16 encoding = "uint16"
)

// maxToken is the limit of word ids: whole numbers below it are exact in float32.
const maxToken = 1 << 24

// size returns the bytes of one value.
func (e encoding) size() (int, error) {
	switch e {
	case inBytes, inTokens8:
		return 1, nil
	case inTokens16:
		return 2, nil
	case inFloats, inTokens, inParts:
		return 4, nil
	}
	return 0, fmt.Errorf("encoding is %q, want %s, %s or %s", e, inBytes, inFloats, inTokens)
}

// packMeta describes the samples in the index of a pack.
type packMeta struct {
	Encoding encoding `json:"encoding"`
	Info     Info     `json:"info"`
}

// recordMeta is packMeta with what records hold.
type recordMeta struct {
	packMeta
	Text *stream `json:"text,omitempty"` // nil if each record is a sample
}

// payload returns the length of one record in bytes, without its id.
func (m *recordMeta) payload() (int, error) {
	if m.Text == nil {
		return m.packMeta.payload()
	}
	size, err := m.Encoding.size()
	return recordTokens * size, errors.Join(err, m.Info.validate())
}

// payload returns the length of one record's y and x in bytes.
func (m packMeta) payload() (int, error) {
	if err := m.Info.validate(); err != nil {
		return 0, err
	}
	size, err := m.Encoding.size()
	if err != nil {
		return 0, err
	}
	n := 1
	for _, d := range m.Info.Input {
		if n > math.MaxInt32/d {
			return 0, fmt.Errorf("input shape %v has more than %d values", m.Info.Input, math.MaxInt32)
		}
		n *= d
	}
	return 4*m.Info.Target + size*n - 3*m.pixels(), nil
}

// pixels returns how many values of x are one byte each where the others have four.
func (m *packMeta) pixels() int {
	if p := m.Info.Preprocess; m.Encoding == inParts && p != nil && p.Table != nil {
		return p.Table.picturesLen()
	}
	return 0
}

// packed is a data set that is read from a pack.
type packed struct {
	recordMeta
	r      *pack.Reader
	at     string    // directory, for messages
	width  int       // values of x
	tokens int       // word ids are below it
	recs   sync.Pool // *[]byte of a record
	print  [sha256.Size]byte

	counts       []int    // samples of each class; nil if unknown
	skipped      []string // files and rows that were skipped when the data set was decoded, and why
	skippedCount int      // number of them all; 0 if unknown
	notes        []Note   // of the reader of the files
	unused       []unused // files that were not used
	held         int      // the last samples that are for validation
	remote       bool     // samples are fetched when they are first read
}

// newPacked checks the description of the samples.
func newPacked(r *pack.Reader) (*packed, error) {
	d := &packed{r: r}
	if err := json.Unmarshal(r.Index().Meta, &d.recordMeta); err != nil {
		return nil, fmt.Errorf("meta: %w", err)
	}
	n, err := d.payload()
	if err == nil && n != r.RecordLen()-8 {
		err = fmt.Errorf("records have %d bytes beside the id, want %d for input %v and target %d",
			r.RecordLen()-8, n, d.packMeta.Info.Input, d.packMeta.Info.Target)
	}
	if err == nil {
		err = d.packMeta.Info.Preprocess.ready()
	}
	if err == nil && d.Text != nil {
		err = d.Text.validate(d.packMeta.Info, r.Index().Records)
	}
	if made := d.packMeta.Info.Preprocess.length(); err == nil && made != 0 && made != d.packMeta.Info.InputLen() {
		err = fmt.Errorf("raw input becomes %d values, but samples of shape %v have %d", made, d.packMeta.Info.Input, d.packMeta.Info.InputLen())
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
	for j := range y {
		y[j] = math.Float32frombits(binary.LittleEndian.Uint32(payload[4*j:]))
	}
	d.values(payload[4*len(y):], x)
	if err := d.checkSample(x, y); err != nil {
		return 0, fmt.Errorf("%s: record %d: %w", d.at, i, err)
	}
	return d.r.ID(i), nil
}

// checkSample compares a sample with Info. A checksum only shows that the record is as it
// was written.
func (d *packed) checkSample(x, y []float32) error {
	info := &d.packMeta.Info
	if j := notFinite(y); j >= 0 {
		return fmt.Errorf("target %d is %v, want a finite number", j, y[j])
	}
	if err := info.checkClasses(y); err != nil {
		return err
	}
	switch d.Encoding {
	case inFloats, inParts:
		if j := notFinite(x); j >= 0 {
			return fmt.Errorf("input %d is %v, want a finite number", j, x[j])
		}
	case inTokens:
		for j, v := range x {
			if !(v >= 0 && v < float32(d.tokens)) {
				return fmt.Errorf("input %d is %v, want a word id from 0 to %d", j, v, d.tokens-1)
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
		x, b = x[n:], b[n:]
		for j := range x {
			x[j] = math.Float32frombits(binary.LittleEndian.Uint32(b[4*j:]))
		}
	case inTokens:
		for j := range x {
			x[j] = float32(int32(binary.LittleEndian.Uint32(b[4*j:])))
		}
	}
}

func (d *packed) Fingerprint() [sha256.Size]byte { return d.print }

// Close closes the files of the pack.
func (d *packed) Close() error { return d.r.Close() }

// fingerprint reads every record. Equal content in memory or in IDX files has the same
// fingerprint.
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
			f.bytes(d.ID(i), x, byte(class))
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

// part writes one pack of samples.
type part struct {
	recordMeta
	w       *pack.Writer
	size    int    // bytes of a payload
	n       int    // records begun
	counts  []int  // of them, by class; empty without class ids
	payload []byte // of the present record, reused
}

// createPart starts a pack in an existing directory, with a record for each sample.
func createPart(dir string, meta packMeta) (*part, error) {
	return createRecords(dir, recordMeta{packMeta: meta})
}

// createRecords starts a pack in an existing directory.
func createRecords(dir string, meta recordMeta) (*part, error) {
	n, err := meta.payload()
	if err != nil {
		return nil, err
	}
	w, err := pack.Create(dir, pack.Layout{Payload: n})
	if err != nil {
		return nil, err
	}
	p := &part{recordMeta: meta, w: w, size: n}
	if meta.Info.Target == 1 && !meta.Info.Sequence {
		p.counts = make([]int, meta.Info.Classes)
	}
	return p, nil
}

// checkTarget returns an error if y can't be that of a sample.
func (m *packMeta) checkTarget(y []float32) error {
	if len(y) != m.Info.Target {
		panic(fmt.Sprintf("dataset: a target of %d values, want %d", len(y), m.Info.Target))
	}
	if j := notFinite(y); j >= 0 {
		return fmt.Errorf("target %d is %v, want a finite number", j, y[j])
	}
	return m.Info.checkClasses(y)
}

// target begins a record with its y.
func (p *part) target(y []float32) error {
	if err := p.checkTarget(y); err != nil {
		return err
	}
	p.n++
	p.count(y[0])
	p.payload = p.payload[:0]
	p.floats(y)
	return nil
}

func (p *part) count(class float32) {
	if isClass(class, len(p.counts)) {
		p.counts[int(class)]++
	}
}

func (p *part) floats(v []float32) {
	for _, f := range v {
		p.payload = binary.LittleEndian.AppendUint32(p.payload, math.Float32bits(f))
	}
}

// addBytes, addFloats and addTokens append a record of the encoding of that name.
func (p *part) addBytes(id uint64, x []byte, y ...float32) error {
	if err := p.target(y); err != nil {
		return err
	}
	p.payload = append(p.payload, x...)
	return p.w.Add(id, p.payload)
}

func (p *part) addFloats(id uint64, x []float32, y ...float32) error {
	if err := p.target(y); err != nil {
		return err
	}
	if j := notFinite(x); j >= 0 {
		return fmt.Errorf("input %d is %v, want a finite number", j, x[j])
	}
	p.floats(x)
	return p.w.Add(id, p.payload)
}

// putFloats fills the payload of a record in the encoding inFloats, or its beginning and its end around pictures. Several goroutines may do so at the same time.
func (m *packMeta) putFloats(payload []byte, x, y []float32) error {
	if err := m.checkTarget(y); err != nil {
		return err
	}
	putBits(payload, y)
	if j := putBits(payload[len(payload)-4*len(x):], x); j >= 0 {
		return fmt.Errorf("input %d is %v, want a finite number", j, x[j])
	}
	return nil
}

// putBits writes values to the beginning of a payload. It returns the index of one that is not finite, or -1.
func putBits(payload []byte, values []float32) (odd int) {
	odd = -1
	for j, f := range values {
		bits := math.Float32bits(f)
		if bits&endless == endless {
			odd = j
		}
		binary.LittleEndian.PutUint32(payload[4*j:], bits)
	}
	return odd
}

// addRecords appends a record for each id. putFloats has filled their payloads.
func (p *part) addRecords(ids []uint64, payloads []byte) error {
	p.n += len(ids)
	for i := range ids {
		p.count(math.Float32frombits(binary.LittleEndian.Uint32(payloads[i*p.size:])))
	}
	return p.w.AddAll(ids, payloads)
}

func (p *part) addTokens(id uint64, x []int32, y ...float32) error {
	if err := p.target(y); err != nil {
		return err
	}
	for _, v := range x {
		p.payload = binary.LittleEndian.AppendUint32(p.payload, uint32(v))
	}
	return p.w.Add(id, p.payload)
}

// finish completes the pack and returns the digest of its index.
func (p *part) finish() (pack.Sum, error) {
	meta, err := json.Marshal(p.recordMeta)
	if err != nil {
		return pack.Sum{}, err
	}
	return p.w.Finish(meta)
}

// weightsOf returns the weights of the samples of d, nil if there are none.
func weightsOf(d Dataset) []float32 {
	w := Weights(d)
	if w == nil {
		return nil
	}
	all := make([]float32, d.Len())
	for i := range all {
		all[i] = w.Weight(i)
	}
	return all
}

// addAll copies the samples of d.
func (p *part) addAll(d Dataset, each func(i int) error) error {
	x, y := make([]float32, p.Info.InputLen()), make([]float32, p.Info.Target)
	var rec []byte
	if from, ok := d.(*packed); ok {
		rec = make([]byte, from.r.RecordLen())
	}
	for i := range recordsOf(d) {
		var err error
		switch d := d.(type) {
		case *packed:
			var payload []byte
			if payload, err = d.r.Read(i, rec); err == nil {
				p.count(math.Float32frombits(binary.LittleEndian.Uint32(payload)))
				err = p.w.Add(d.r.ID(i), payload)
			}
		case *images:
			err = p.addBytes(d.ID(i), d.pixels[i*d.width:(i+1)*d.width], float32(d.labels[i]))
		default:
			var id uint64
			if id, err = d.Read(i, x, y); err == nil {
				err = p.addFloats(id, x, y...)
			}
		}
		if err = errors.Join(err, each(i)); err != nil {
			return fmt.Errorf("sample %d: %w", i, err)
		}
	}
	p.w.Weigh(weightsOf(d))
	return nil
}

// recordsOf returns how many records d has in a pack.
func recordsOf(d Dataset) int {
	if d, ok := d.(*packed); ok {
		return d.r.Index().Records
	}
	return d.Len()
}

// metaOf returns how the samples of d are packed.
func metaOf(d Dataset) recordMeta {
	switch d := d.(type) {
	case *packed:
		return d.recordMeta
	case *images:
		return recordMeta{packMeta: packMeta{inBytes, d.info}}
	}
	info := d.Info()
	info.Input = slices.Clone(info.Input)
	return recordMeta{packMeta: packMeta{inFloats, info}}
}
