package dataset

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/rng"
)

// stream describes a pack whose records form one token sequence. A sample is a window of tokens that can start anywhere:
//
//	records  │ t0 t1 t2 t3 … │ t1024 …       │ …     of recordTokens tokens each
//	samples  │  0  │  1  │  2  │  3  │  4  │  5  │   of Input[0] tokens each
//	x        t0 t1 t2 t3
//	y           t1 t2 t3 t4
//
// Validation samples follow the training samples, and no sample spans both.
type stream struct {
	Tokens int `json:"tokens"`         // in the whole text; the last record is padded with zeros
	Held   int `json:"held,omitempty"` // validation tokens, at the end
}

// recordTokens is the number of tokens per record. It is part of the format.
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

// samples returns the number of training and validation windows of a length.
func (s *stream) samples(length int) (train, held int) {
	windows := func(tokens int) int { return max(0, tokens-1) / length } // the last token has no label
	return windows(s.Tokens - s.Held), windows(s.Held)
}

// begin returns the offset of the first token of sample i.
func (s *stream) begin(i, length int) int {
	if train, _ := s.samples(length); i >= train {
		return s.Tokens - s.Held + (i-train)*length
	}
	return i * length
}

// validate checks decoded metadata against the number of records.
func (s *stream) validate(info Info, records int) error {
	if len(info.Input) != 1 || info.Target != info.Input[0] || !info.Sequence {
		return fmt.Errorf("corpus windows have input shape %v and %d labels, expected one label per token", info.Input, info.Target)
	}
	if s.Held < 0 || s.Held > s.Tokens || s.Tokens <= (records-1)*recordTokens || s.Tokens > records*recordTokens {
		return fmt.Errorf("inconsistent token counts: %d tokens, %d of them for validation, in %d records of %d tokens each", s.Tokens, s.Held, records, recordTokens)
	}
	if train, _ := s.samples(info.Input[0]); train < 1 {
		return tooShort{s.Tokens - s.Held, info.Input[0]}
	}
	return nil
}

// tooShort is the error for a text that is shorter than one sample.
type tooShort struct{ tokens, length int }

func (e tooShort) Error() string {
	return fmt.Sprintf("the text is too short: it has %d tokens, but needs more than sequence_length (%d)", e.tokens, e.length)
}

// window fills x and y with the tokens starting at offset begin.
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

// Pass identifies one pass over the training data.
type Pass struct {
	Seed   uint64 // the job's seed
	Number uint64 // counted from 0
}

// Varies reports whether the training samples of d differ between passes, as the windows of a corpus do.
func Varies(d Dataset) bool {
	if s, ok := d.(*slice); ok {
		d = s.base
	}
	p, ok := d.(*packed)
	return ok && p.Text != nil
}

// ReadIn is like [ReadContext], but reads a training sample as it appears in the given pass.
func ReadIn(ctx context.Context, d Dataset, pass Pass, i int, x, y []float32) (id uint64, err error) {
	if !Varies(d) {
		return ReadContext(ctx, d, i, x, y)
	}
	if s, ok := d.(*slice); ok {
		i = s.index(i)
	}
	return packedBelow(d).readIn(ctx, pass, i, x, y)
}

// readIn shifts all windows of a pass back by the same offset, which is less than their length. A pass thus sees every token once,
// and no window reaches into the following samples, which may be the validation set. Windows at random offsets give the same
// validation loss.
func (d *packed) readIn(ctx context.Context, pass Pass, i int, x, y []float32) (uint64, error) {
	checkRead(d.packMeta.Info, d.width, d.Len(), i, x, y)
	shift := int(rng.New(pass.Seed, rng.Cut, pass.Number, 0, 0).Uint64(0) % uint64(d.width))
	return d.ID(i), d.window(ctx, max(0, d.Text.begin(i, d.width)-shift), x, y)
}

// streamWriter packs a token sequence.
type streamWriter struct {
	p      *part
	text   *stream
	record []byte // tokens of the current record
}

// newStreamWriter starts the next split of a dataset.
func newStreamWriter(w *setWriter, text *Windows) (*streamWriter, error) {
	s := &streamWriter{text: &stream{}}
	tokens := text.classes()
	var err error
	s.p, err = w.part(packMeta{Encoding: tokenEncoding(tokens), Text: s.text, Info: Info{
		Name: "corpus", Input: []int{text.Length}, Target: text.Length, Sequence: true, Classes: tokens,
		Preprocess: &Preprocess{Windows: text},
	}})
	return s, err
}

// add appends tokens. s may be nil if ids is empty.
func (s *streamWriter) add(ids []int32) error {
	for i, id := range ids {
		if int(id) >= s.p.Info.Classes {
			return s.p.Info.Preprocess.Windows.CheckTokens(ids[i:])
		}
		size := s.p.size / recordTokens
		s.record = binary.LittleEndian.AppendUint32(s.record, uint32(id))[:len(s.record)+size] // its low bytes
		if s.text.Tokens++; s.text.Tokens%recordTokens == 0 {
			if err := s.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *streamWriter) flush() error {
	err := s.p.add(uint64(s.p.n), s.record)
	s.record = s.record[:0]
	return err
}

// finish writes the last record. It returns an error if the text is shorter than one sample.
func (s *streamWriter) finish() error {
	if rest := s.text.Tokens % recordTokens; rest > 0 {
		s.record = append(s.record, make([]byte, s.p.size-len(s.record))...)
		if err := s.flush(); err != nil {
			return err
		}
	}
	return s.text.validate(s.p.Info, s.p.n)
}
