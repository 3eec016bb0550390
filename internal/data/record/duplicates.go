package record

import (
	"bytes"
	"slices"
	"unicode"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	"github.com/dlnode/dlnode/internal/format/unicode15"
)

// A MatchRule says when two records are duplicates. A model that is trained on a record has seen its duplicates.
type MatchRule int

// The values of MatchRule. Texts are compared without their case and their whitespace.
const (
	Unrelated MatchRule = iota // never: equal rows of numeric and categorical features are independent observations
	SameBytes
	SameTexts
	SamePair  // two texts, in either order
	SameStart // the texts of one record are the first texts of the other record
)

// NormalizedKey returns the form of some inputs, which is the digest that duplicates share, or 0 if the inputs are empty. The inputs are
// results of [AppendText] or [AppendField], unless m is SameBytes. For SameStart, starts holds the forms of the inputs' prefixes.
func (m MatchRule) NormalizedKey(inputs []byte) (form Key, starts []Key) {
	if len(inputs) <= 1 {
		return 0, nil
	}
	if m != SameBytes {
		inputs = fold(inputs)
	}
	switch m {
	case SamePair:
		end := bytes.IndexByte(inputs, 0) + 1
		if first, second := inputs[:end], inputs[end:]; bytes.Compare(first, second) > 0 {
			inputs = slices.Concat(second, first)
		}
	case SameStart:
		var h xxhash.Digest
		h.Reset()
		for text := range bytes.SplitAfterSeq(inputs, []byte{0}) {
			if len(text) > 0 {
				_, _ = h.Write(text) // it never fails
				starts = append(starts, Key(h.Sum64()))
			}
		}
		return starts[len(starts)-1], starts[:len(starts)-1]
	}
	return OfBytes(inputs), nil
}

// fold does for all other characters what AppendText does for ASCII. It keeps invalid UTF-8, such as the bytes of a number.
func fold(text []byte) []byte {
	at := slices.IndexFunc(text, func(c byte) bool { return c >= utf8.RuneSelf })
	if at < 0 {
		return text
	}
	folded := append(make([]byte, 0, len(text)), text[:at]...)
	for at < len(text) {
		switch r, n := utf8.DecodeRune(text[at:]); {
		case n == 1:
			folded, at = append(folded, text[at]), at+1
		case unicode.IsSpace(r):
			at += n
		default:
			folded, at = utf8.AppendRune(folded, unicode15.FoldRune(r)), at+n
		}
	}
	return folded
}

// Kin tells which records are duplicates: two records have equal forms, or the form of one record is the form of a prefix of the other.
type Kin struct {
	Forms  []Key   // the form of each record (see MatchRule.NormalizedKey), or 0; nil if the rule is Unrelated
	Starts []Start // in the order of their records
}

// A Start is the form of a prefix of a record.
type Start struct {
	Record int
	Form   Key
}

func (k Kin) startForms() []Key {
	forms := make([]Key, len(k.Starts))
	for i, s := range k.Starts {
		forms[i] = s.Form
	}
	return forms
}

// Traces hold what is needed, besides the keys of some records, to recognize duplicates of these records.
type Traces struct {
	Forms  []Key // only the forms that differ from the key of their record
	Starts []Key
}

// TracesOf returns the traces of the first n records of a list.
func TracesOf(l List, n int) (t Traces) {
	for i, form := range l.Kin.Forms[:min(n, len(l.Kin.Forms))] {
		if form != l.Keys[i] && form != 0 {
			t.Forms = append(t.Forms, form)
		}
	}
	for _, s := range l.Kin.Starts {
		if s.Record < n {
			t.Starts = append(t.Starts, s.Form)
		}
	}
	return t
}

// RelatedTo reports for each record of k whether it duplicates any of the other records, which are given by their
// traces and keys. The result is nil if k.Forms is nil.
func (k Kin) RelatedTo(others Traces, keys ...[]Key) []bool {
	if k.Forms == nil {
		return nil
	}
	isForm := Among(slices.Concat(k.Forms, k.startForms()), append(slices.Clip(keys), others.Forms)...)
	isStart := Among(k.Forms, others.Starts)
	related := make([]bool, len(k.Forms))
	for i, form := range k.Forms {
		related[i] = form != 0 && (isForm[form] || isStart[form])
	}
	for _, s := range k.Starts {
		related[s.Record] = related[s.Record] || isForm[s.Form]
	}
	return related
}
