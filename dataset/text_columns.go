package dataset

import (
	"cmp"
	"errors"
	"fmt"
)

// OfColumns converts the preprocessing of a published text model to that of a table with the given text columns: one, or two that the
// model reads as a pair. maxLen is the sequence length; 0 keeps that of m.
func (m *Preprocessing) OfColumns(texts []string, maxLen int) (*Preprocessing, error) {
	if m == nil || m.Preprocess == nil || m.Preprocess.Text == nil {
		return nil, errors.New("the model does not take texts")
	}
	tokenizer := *m.Preprocess.Text
	tokenizer.MaxLen = cmp.Or(maxLen, tokenizer.MaxLen)
	switch {
	case len(texts) == 2 && tokenizer.Pair == nil:
		return nil, errors.New("the model's tokenizer has no supported template for a pair of texts (list one text column)")
	case len(texts) != 1 && len(texts) != 2:
		return nil, fmt.Errorf("the model takes one text column or a pair of them, not %d", len(texts))
	}
	table := &Columns{Texts: texts, Tokenizer: &tokenizer, Targets: m.Preprocess.TargetColumns()}
	of := &Preprocessing{ClassNames: m.ClassNames, Preprocess: &Preprocess{Table: table}}
	of.Input, of.Inputs = tableInputs(table)
	return of, nil
}
