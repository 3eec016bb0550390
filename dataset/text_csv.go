package dataset

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/field"
)

// TextCSV reads a text classification dataset from a table with a text column and a label column. Each text is converted to a
// sequence of token IDs, as in [TextFolder].
type TextCSV struct {
	Table        `yaml:",inline"`
	RowOrder     `yaml:",inline"`
	Text         string   `yaml:"text" json:"text"`       // name of the text column
	Label        string   `yaml:"label" json:"label"`     // name of the label column
	Classes      []string `yaml:"classes" json:"classes"` // class names, in the order of their class IDs; by default the labels of the training rows, sorted
	text.Options `yaml:",inline"`
}

// Kind returns "text_csv".
func (*TextCSV) Kind() string { return "text_csv" }

func newTextCSV() *TextCSV {
	return &TextCSV{Table: tableDefaults(), Text: "text", Label: "label", Options: text.Default()}
}

// Validate implements [Spec].
func (t *TextCSV) Validate() error {
	errs := []error{t.check(), field.Given("text", t.Text, "the name of a column")}
	for i, c := range t.Classes {
		name := fmt.Sprintf("classes[%d]", i)
		errs = append(errs, field.Check(c != "" && c == strings.TrimSpace(c), name, c, "a name without leading or trailing spaces"),
			field.Check(!slices.Contains(t.Classes[:i], c), name, c, "each class once"))
	}
	return errors.Join(append(errs,
		field.Check(len(t.Classes) != 1 && len(t.Classes) <= match.MaxClasses, "classes", t.Classes, "2 to %d, or none to use the labels of the rows", match.MaxClasses),
		field.Check(t.Label != "" && t.Label != t.Text, "label", t.Label, "the name of another column"),
		t.Options.Validate())...)
}

func (t *TextCSV) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	released := numerics.Of(env.Numerics) == numerics.Released
	own := *t
	if own.Options, err = withTokenizer(env, t.Options); err != nil {
		return nil, nil, err
	}
	rows := t.Table
	if !released {
		rows.Shuffle = t.orderKey(t.Shuffle)
	}
	return rows.decode(ctx, env, &own, nil, func(ctx context.Context, w *setWriter, tb *tabular.Table) error {
		return own.fill(ctx, w, tb, released)
	})
}

// fill writes the texts of a table. released selects numerics version 2, which compares class names exactly.
func (t *TextCSV) fill(ctx context.Context, w *setWriter, tb *tabular.Table, released bool) error {
	textAt, err := tb.Column("text", t.Text)
	if err != nil {
		return err
	}
	labelAt, err := tb.Column("label", t.Label)
	if err != nil {
		return err
	}
	classes := t.Classes
	places := match.Index(classes)
	switch {
	case classes != nil:
	case released:
		classes, err = tb.ClassesNumerics2(ctx, labelAt)
		places = match.Index(classes)
	default:
		classes, places, err = tb.LabelClasses(ctx, w.Log, labelAt)
	}
	if err != nil {
		return err
	}
	c := &labeledTexts{
		name: "text_csv", classes: classes, options: t.Options, skip: tb.Failures.Skip,
		train: len(tb.Train), test: len(tb.Test), counted: byID(tb.Train, tb.ID), bad: *tb.Failures,
		read: func(i int) (document, error) {
			row := pick(tb.Train, tb.Test, i)
			fields, err := tb.Fields(row, nil)
			if err != nil {
				return document{}, err
			}
			label := strings.TrimSpace(string(fields[labelAt]))
			if !released {
				label = string(column.Trim([]byte(label)))
			}
			class, known := places[label]
			if !known {
				return document{}, tb.Errorf(row, "column %s: unknown class %q (expected one of %s)", t.Label, diag.Short(label), diag.List(classes))
			}
			return document{tb.ID(row), string(fields[textAt]), class}, nil
		},
	}
	return c.fill(ctx, w)
}
