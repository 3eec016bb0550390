package dataset

import (
	"context"
	"strings"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// fillNumerics3 writes the texts of a table by the rules of numerics version 3, in which every label is a class. released selects
// numerics version 2, which also compares class names exactly.
func (t *TextCSV) fillNumerics3(ctx context.Context, w *setWriter, tb *tabular.Table, released bool) (err error) {
	textAt, labelAt := match.Column(tb.Header, t.Text), match.Column(tb.Header, t.Label)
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
		name: "text_csv", classes: classes, options: t.Options,
		train: len(tb.Train), test: len(tb.Test), counted: byID(tb.Train, tb.ID), bad: *tb.Failures,
		read: func(i int) document {
			row := pick(tb.Train, tb.Test, i)
			fields, err := tb.Fields(row, nil)
			if err != nil {
				return document{err: err}
			}
			label := strings.TrimSpace(string(fields[labelAt]))
			if !released {
				label = string(column.Trim([]byte(label)))
			}
			class, known := places[label]
			if !known {
				return document{err: tb.Errorf(row, "column %s: unknown class %q (expected one of %s)", t.Label, diag.Short(label), diag.List(classes))}
			}
			return document{id: tb.ID(row), text: string(fields[textAt]), class: class}
		},
	}
	return c.fill(ctx, w)
}
