package dataset

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/source"
)

// A record in the encoding inChats holds the tokens of a chat up to its last label, without padding. Each token is the unsigned varint
// of twice its ID, plus 1 if it is the label of the token before it:
//
//	x        5   6   7   -1  -1
//	y        -1  7   2   -1  -1
//	record   10  12  15  5

// writeChats is [setWriter.write] for samples that newChat has allocated.
func (w *setWriter) writeChats(ctx context.Context, r *source.Records, info Info, encode sampler) error {
	meta := packMeta{Encoding: inChats, Info: info}
	if numerics.PaddedChats.In(w.numerics) {
		meta.Encoding = inFloats
	}
	return w.writeAs(ctx, r, meta, encode)
}

// newChat allocates the sample of a chat with the given number of tokens, which is truncated to length.
func (w *setWriter) newChat(tokens, length int) (x, y []float32) {
	if !numerics.PaddedChats.In(w.numerics) {
		length = min(length, tokens)
	}
	return make([]float32, length), make([]float32, length)
}

// chatRecord returns the record of a sample that chat.Fill has written, and that has a label.
func chatRecord(x, y []float32) []byte {
	record := binary.AppendUvarint(make([]byte, 0, 3*len(x)), uint64(x[0])<<1)
	for t := 0; x[t] != Padding; t++ {
		if y[t] == Padding {
			record = binary.AppendUvarint(record, uint64(x[t+1])<<1)
		} else {
			record = binary.AppendUvarint(record, uint64(y[t])<<1|1)
		}
	}
	return record
}

// readChat fills x and y, which have the same length, from a record whose token IDs must be less than vocabulary.
func readChat(x, y []float32, record []byte, vocabulary int) error {
	for t := range x {
		x[t], y[t] = Padding, Padding
	}
	for t := 0; len(record) > 0; t++ {
		token, n := binary.Uvarint(record)
		switch {
		case t == len(x):
			return fmt.Errorf("more than %d tokens", len(x))
		case n <= 0 || token>>1 >= uint64(vocabulary):
			return fmt.Errorf("token %d is invalid, want a token id from 0 to %d", t, vocabulary-1)
		}
		record = record[n:]
		if len(record) > 0 {
			x[t] = float32(token >> 1)
		}
		if t > 0 && token&1 != 0 {
			y[t-1] = float32(token >> 1)
		}
	}
	return nil
}
