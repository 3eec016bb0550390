package dataset

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

// stream describes a pack whose records make up one text. A sample is a window of its tokens, wherever that begins:
//
//	records  │ t0 t1 t2 t3 … │ t1024 …       │ …     of recordTokens tokens each
//	samples  │  0  │  1  │  2  │  3  │  4  │  5  │   of Input[0] tokens each
//	x        t0 t1 t2 t3
//	y           t1 t2 t3 t4
//
// The samples of validation texts come after the others, and none has tokens of both.
type stream struct {
	Tokens int `json:"tokens"`         // of the whole text; the last record is filled up with zeros
	Held   int `json:"held,omitempty"` // of them at the end, those of validation texts
}

// recordTokens is the number of tokens of a record. It is part of the format.
const recordTokens = 1024

// tokenEncoding returns the smallest encoding for ids below n.
func tokenEncoding(n int) encoding {
	switch {
	case n <= 1<<8:
		return inTokens8
	case n <= 1<<16:
		return inTokens16
	}
	return inTokens
}

// samples returns how many windows of a length there are to train on and for validation.
func (s *stream) samples(length int) (train, held int) {
	windows := func(tokens int) int { return max(0, tokens-1) / length } // the last token has no label
	return windows(s.Tokens - s.Held), windows(s.Held)
}

// begin returns the first token of sample i.
func (s *stream) begin(i, length int) int {
	if train, _ := s.samples(length); i >= train {
		return s.Tokens - s.Held + (i-train)*length
	}
	return i * length
}

// validate checks a decoded description against the number of records.
func (s *stream) validate(info Info, records int) error {
	if len(info.Input) != 1 || info.Target != info.Input[0] || !info.Sequence {
		return fmt.Errorf("windows of a text have the input %v and %d labels, want as many of both", info.Input, info.Target)
	}
	if s.Held < 0 || s.Held > s.Tokens || s.Tokens <= (records-1)*recordTokens || s.Tokens > records*recordTokens {
		return fmt.Errorf("%d tokens, %d of them for validation, in %d records of %d", s.Tokens, s.Held, records, recordTokens)
	}
	if train, _ := s.samples(info.Input[0]); train < 1 {
		return tooShort(s.Tokens-s.Held, info.Input[0])
	}
	return nil
}

// tooShort returns the error for a text that has no sample of a length.
func tooShort(tokens, length int) error {
	return fmt.Errorf("the text is too short: %d tokens, want more than the %d of a sample (sequence_length)", tokens, length)
}

// window fills x and y with the tokens from a place in the text on.
func (d *packed) window(ctx context.Context, begin int, x, y []float32) error {
	rec := d.recs.Get().(*[]byte)
	defer d.recs.Put(rec)
	for n := 0; n <= len(x); {
		record, from := (begin+n)/recordTokens, (begin+n)%recordTokens
		payload, err := d.r.ReadContext(ctx, record, *rec)
		if err != nil {
			return err
		}
		to := min(recordTokens, from+len(x)+1-n)
		for j := from; j < to; j++ {
			id := d.Encoding.token(payload, j)
			if id >= uint32(d.tokens) {
				return fmt.Errorf("%s: record %d: token %d is %d, want an id from 0 to %d", d.at, record, j, id, d.tokens-1)
			}
			if n < len(x) {
				x[n] = float32(id)
			}
			if n > 0 {
				y[n-1] = float32(id)
			}
			n++
		}
	}
	return nil
}

// token returns token j of a record.
func (e encoding) token(payload []byte, j int) uint32 {
	switch e {
	case inTokens8:
		return uint32(payload[j])
	case inTokens16:
		return uint32(binary.LittleEndian.Uint16(payload[2*j:]))
	}
	return binary.LittleEndian.Uint32(payload[4*j:])
}

// Pass is a pass of training through the data.
type Pass struct {
	Seed   uint64 // of the job
	Number uint64 // from 0 on
}

// varying is a data set whose samples are others in each pass.
type varying interface {
	Dataset
	varies() bool
	readIn(ctx context.Context, pass Pass, i int, x, y []float32) (id uint64, err error)
}

// Varies reports whether the training samples of d are others in each pass, as windows of a text are.
func Varies(d Dataset) bool {
	v, ok := d.(varying)
	return ok && v.varies()
}

// ReadIn is ReadContext for a training sample in a pass through the data.
func ReadIn(ctx context.Context, d Dataset, pass Pass, i int, x, y []float32) (id uint64, err error) {
	if v, ok := d.(varying); ok && v.varies() {
		return v.readIn(ctx, pass, i, x, y)
	}
	return ReadContext(ctx, d, i, x, y)
}

func (s *slice) varies() bool { return Varies(s.base) }

func (s *slice) readIn(ctx context.Context, pass Pass, i int, x, y []float32) (uint64, error) {
	if i < 0 || i >= s.Len() {
		panic(fmt.Sprintf("dataset: sample %d of %d", i, s.Len()))
	}
	return ReadIn(ctx, s.base, pass, s.lo+i, x, y)
}

func (d *packed) varies() bool { return d.Text != nil }

// readIn moves all windows of a pass back by the same number of tokens, less than their length. So a pass has every token once, and no
// window reaches into the samples after it, which may be those for validation. Windows at random places lead to the same validation
// loss, see docs/results.md.
func (d *packed) readIn(ctx context.Context, pass Pass, i int, x, y []float32) (uint64, error) {
	checkRead(d.packMeta.Info, d.width, d.Len(), i, x, y)
	shift := int(rng.New(pass.Seed, rng.Cut, pass.Number, 0, 0).Uint64(0) % uint64(d.width))
	return d.ID(i), d.window(ctx, max(0, d.Text.begin(i, d.width)-shift), x, y)
}

// streamWriter packs a text.
type streamWriter struct {
	p      *part
	text   *stream
	record []byte // the tokens of the present one
}

// newStreamWriter starts a part of a data set.
func newStreamWriter(w *setWriter, text *Windows) (*streamWriter, error) {
	s := &streamWriter{text: &stream{}}
	tokens := text.Tokenizer.Size()
	var err error
	s.p, err = w.partOf(recordMeta{packMeta{tokenEncoding(tokens), Info{
		Name: "corpus", Input: []int{text.Length}, Target: text.Length, Sequence: true, Classes: tokens,
		Preprocess: &Preprocess{Windows: text},
	}}, s.text})
	return s, err
}

// add appends tokens to the text. s may be nil if there are none.
func (s *streamWriter) add(ids []int32) error {
	for _, id := range ids {
		switch s.p.Encoding {
		case inTokens8:
			s.record = append(s.record, byte(id))
		case inTokens16:
			s.record = binary.LittleEndian.AppendUint16(s.record, uint16(id))
		default:
			s.record = binary.LittleEndian.AppendUint32(s.record, uint32(id))
		}
		if s.text.Tokens++; s.text.Tokens%recordTokens == 0 {
			if err := s.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *streamWriter) flush() error {
	err := s.p.w.Add(uint64(s.p.n), s.record)
	s.p.n++
	s.record = s.record[:0]
	return err
}

// finish writes the last record. It returns an error if the text has no sample.
func (s *streamWriter) finish() error {
	if rest := s.text.Tokens % recordTokens; rest > 0 {
		s.record = append(s.record, make([]byte, s.p.size-len(s.record))...)
		if err := s.flush(); err != nil {
			return err
		}
	}
	return s.text.validate(s.p.Info, s.p.n)
}
