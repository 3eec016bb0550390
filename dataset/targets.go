package dataset

import (
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// TargetColumns returns the regression targets or the multi-label target of a table or of its texts, or
// the normalized targets of arrays. p may be nil.
func (p *Preprocess) TargetColumns() []Column {
	switch {
	case p == nil:
		return nil
	case p.Table != nil:
		return p.Table.Targets
	case p.Array != nil:
		return p.Array.Targets
	case p.Target != nil:
		return []Column{*p.Target}
	}
	return nil
}

// MultiLabel reports whether y holds 1 or 0 for each of the labels in [Preprocess.TargetNames]. p may be nil.
func (p *Preprocess) MultiLabel() bool {
	targets := p.TargetColumns()
	return len(targets) == 1 && tabular.MultiLabel(&targets[0])
}

// TargetNames returns the labels of a multi-label target, or else the names of the regression targets. p may be nil.
func (p *Preprocess) TargetNames() []string {
	if p.MultiLabel() {
		return p.TargetColumns()[0].Names
	}
	return mapped(p.TargetColumns(), func(c Column) string { return c.Name })
}

// Tokenizer returns the tokenizer of the texts or of a table's text columns, or nil if there are none. p may be nil.
func (p *Preprocess) Tokenizer() *text.Tokenizer {
	switch {
	case p == nil:
		return nil
	case p.Table != nil:
		return p.Table.Tokenizer
	}
	return p.Text
}

// Restore undoes target normalization in place: it converts the model's outputs for one sample to the original units of the target
// columns. It does nothing for other models.
func (m *Preprocessing) Restore(y []float32) {
	if m == nil {
		return
	}
	if targets := m.Preprocess.TargetColumns(); len(targets) == len(y) {
		for i, c := range targets {
			y[i] = tabular.Restore(&c, y[i])
		}
	}
}

// RestoreLabel is like Restore for one output of a multi-output model, which predicts the named column.
func (m *Preprocessing) RestoreLabel(name string, y []float32) {
	if m == nil || len(y) != 1 {
		return
	}
	for _, c := range m.Preprocess.TargetColumns() {
		if c.Name == name {
			y[0] = tabular.Restore(&c, y[0])
		}
	}
}
