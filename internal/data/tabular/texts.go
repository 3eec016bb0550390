package tabular

import (
	"context"
	"fmt"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/column"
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
	err := r.EachOf(ctx, source.InFileOrder(rows), places, func(_ int, fields [][]byte) error {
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

// EncodeText fills x with the token IDs of s. If the model does not read s as it is, it calls warn, unless that is nil. name is the
// text's column, if it has one; there, a text may be empty.
func EncodeText(t *text.Tokenizer, name, s string, x []float32, warn func(column.Warning)) {
	ids := make([]int32, len(x))
	t.Encode(s, ids)
	for i, id := range ids {
		x[i] = float32(id)
	}
	if warn == nil || name != "" && s == "" {
		return
	}
	if !t.Knows(ids) {
		warn(textWarning(column.UnknownWords, name, s, "all words are out of vocabulary"))
		return
	}
	if padding := int32(t.PaddingID()); ids[0] != padding && ids[len(ids)-1] != padding && t.Length(s) > t.MaxLen {
		warn(textWarning(column.TruncatedText, name, s, "the text is truncated to %d tokens (maxlen)", t.MaxLen))
	}
	if t.Subwords != nil {
		checkSubwords(t, name, s, ids, warn)
	}
}

// checkSubwords warns if a text, whose tokens are among ids, becomes unknown or special tokens.
func checkSubwords(t *text.Tokenizer, name, s string, ids []int32, warn func(column.Warning)) {
	if t.Subwords.LargelyUnknown(s, ids) {
		warn(textWarning(column.UnknownWords, name, s, "the text %q largely becomes unknown tokens", diag.Short(s)))
	}
	if token, at := t.Subwords.FindSpecial(s); at >= 0 {
		warn(textWarning(column.SpecialToken, name, s, "the text contains the special token %s, which the model does not read as text", token))
	}
}

func textWarning(kind column.WarningKind, name, s, format string, args ...any) column.Warning {
	return column.Warning{Kind: kind, Column: name, Value: diag.Short(s), Text: fmt.Sprintf(format, args...)}
}

// TokenIDs converts the values of x back to token IDs.
func TokenIDs(x []float32) []int32 {
	ids := make([]int32, len(x))
	for i, id := range x {
		ids[i] = int32(id)
	}
	return ids
}

// encodePair is like EncodeText for two texts that form one sequence. names are their columns.
func encodePair(t *text.Tokenizer, names []string, first, second string, x []float32, warn func(column.Warning)) {
	ids := make([]int32, len(x))
	truncated := t.EncodePair(first, second, ids)
	for i, id := range ids {
		x[i] = float32(id)
		if id >= t.Pair.Offset {
			ids[i] -= t.Pair.Offset
		}
	}
	if warn == nil {
		return
	}
	if truncated {
		warn(textWarning(column.TruncatedText, names[0], first, "the pair of texts is truncated to %d tokens (maxlen)", t.MaxLen))
	}
	checkSubwords(t, names[0], first, ids, warn)
	checkSubwords(t, names[1], second, ids, warn)
}
