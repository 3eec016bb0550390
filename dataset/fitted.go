package dataset

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
)

// WithoutLabels returns a copy of m without the classes and the scales of the targets. As [Env.Fitted], it prepares the data for a
// model with a new head. It returns nil if m is nil.
func (m *Preprocessing) WithoutLabels() *Preprocessing {
	if m == nil {
		return nil
	}
	steps := *m.steps()
	steps.Target, steps.Encoding = nil, "" // the encoding is a property of the files
	if steps.Table != nil {
		table := *steps.Table
		table.Targets, steps.Table = nil, &table
	}
	if steps.Array != nil {
		inputs := *steps.Array
		inputs.Classes, inputs.Targets, steps.Array = 0, nil, &inputs
	}
	return &Preprocessing{Input: m.Input, Inputs: m.Inputs, Preprocess: &steps}
}

// appliedTo returns the part of m that a spec applies, or nil if there is none.
func (m *Preprocessing) appliedTo(spec Spec) *Preprocessing {
	if adopts := descriptorOf(spec).adopts; m != nil && adopts != nil {
		return adopts(m)
	}
	return nil
}

// allIf returns the descriptor.adopts of a kind that applies all of a model's preprocessing, provided that it accepts the steps.
func allIf(accepts func(*Preprocess) bool) func(*Preprocessing) *Preprocessing {
	return func(m *Preprocessing) *Preprocessing {
		if accepts(m.steps()) {
			return m
		}
		return nil
	}
}

// steps returns m.Preprocess, or no steps if that is nil.
func (m *Preprocessing) steps() *Preprocess { return cmp.Or(m.Preprocess, &Preprocess{}) }

// valueNumerics returns that field of the table preprocessing that is inherited or evaluated, or 0. other may be nil.
func valueNumerics(env Env, other *Other) int {
	steps := cmp.Or(env.Fitted, &Preprocessing{}).steps()
	if other != nil {
		steps = other.steps()
	}
	return cmp.Or(steps.Table, &Columns{}).ValueNumerics
}

// forTexts returns the part of m that applies to texts with the given options, or nil if there is none.
func (m *Preprocessing) forTexts(o text.Options) *Preprocessing {
	steps := m.steps()
	if steps.Text != nil && o.Tokenizer == "" {
		tok := *steps.Text
		tok.MaxLen = cmp.Or(o.MaxLen, tok.MaxLen) // the vocabulary doesn't depend on it
		return &Preprocessing{Input: []int{tok.MaxLen}, ClassNames: m.ClassNames, Preprocess: &Preprocess{Text: &tok, Target: steps.Target}}
	}
	if m.ClassNames != nil || steps.Target != nil {
		return &Preprocessing{ClassNames: m.ClassNames, Preprocess: &Preprocess{Target: steps.Target}}
	}
	return nil
}

// adoptClasses gives the files of a folder the class IDs of m, if m has classes. The folder may lack some of them.
func (m *Preprocessing) adoptClasses(r *source.Records) error {
	if m == nil || m.ClassNames == nil {
		return nil
	}
	known := match.NewClasses(m.ClassNames, 0)
	if i := slices.IndexFunc(r.Classes, func(c string) bool { return known.Find(c) < 0 }); i >= 0 {
		return fmt.Errorf("%s: %s is not a class of the trained model (expected one of %s)", r.Path, r.Classes[i], diag.List(m.ClassNames))
	}
	r.Classes = m.ClassNames
	return nil
}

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
