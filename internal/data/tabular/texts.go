package tabular

import (
	"context"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/source"
)

// fitTokenizer builds one vocabulary from the text columns. It counts words in file order, so that the vocabulary does not depend on
// shuffling.
func (r *Fitted) fitTokenizer(ctx context.Context, rows []int) (*text.Tokenizer, error) {
	if len(r.Texts) == 0 {
		return nil, nil
	}
	places, counter := r.places(r.Texts), text.NewCounter(r.TextOptions)
	err := r.Each(ctx, source.InFileOrder(rows), func(_ int, fields [][]byte) error {
		for _, at := range places {
			counter.Add(string(fields[at]))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	r.TextStats = counter.Stats()
	return counter.Tokenizer()
}

// EncodeText fills x with the token IDs of s. If s is truncated or has no known word, it calls warn, unless that is nil. name is the
// text's column, if it has one; there, a text may be empty.
func EncodeText(t *text.Tokenizer, name, s string, x []float32, warn func(column.Warning)) {
	ids := make([]int32, len(x))
	t.Encode(s, ids)
	for i, id := range ids {
		x[i] = float32(id)
	}
	var doubt *column.Warning
	switch padding := int32(t.PaddingID()); {
	case warn == nil || name != "" && s == "":
		return
	case !t.Knows(ids):
		doubt = warning(column.UnknownWords, "all words are out of vocabulary")
	case ids[0] != padding && ids[len(ids)-1] != padding && t.Length(s) > t.MaxLen:
		doubt = warning(column.TruncatedText, "the text is truncated to %d tokens (maxlen)", t.MaxLen)
	default:
		return
	}
	doubt.Column, doubt.Value = name, diag.Short(s)
	warn(*doubt)
}

// TokenIDs converts the values of x back to token IDs.
func TokenIDs(x []float32) []int32 {
	ids := make([]int32, len(x))
	for i, id := range x {
		ids[i] = int32(id)
	}
	return ids
}

// encodePair is like EncodeText for two texts that form one sequence. name is the column of the first.
func encodePair(t *text.Tokenizer, name, first, second string, x []float32, warn func(column.Warning)) {
	ids := make([]int32, len(x))
	if t.EncodePair(first, second, ids) && warn != nil {
		doubt := warning(column.TruncatedText, "the pair of texts is truncated to %d tokens (maxlen)", t.MaxLen)
		doubt.Column, doubt.Value = name, diag.Short(first)
		warn(*doubt)
	}
	for i, id := range ids {
		x[i] = float32(id)
	}
}
