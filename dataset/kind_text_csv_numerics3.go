package dataset

import (
	"context"
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// fillNumerics3 writes the texts of a table by the rules of numerics version 3, in which every label is a class. Numerics version 2
// also compares class names exactly.
func (t *TextCSV) fillNumerics3(ctx context.Context, w *setWriter, r *source.Records) (err error) {
	tb := tabular.Table{Records: r}
	exact := numerics.PlainColumns.In(w.numerics)
	textAt, labelAt := match.Column(tb.Header, t.Text), match.Column(tb.Header, t.Label)
	classes := t.Classes
	places := match.Index(classes)
	switch {
	case classes != nil:
	case exact:
		classes, err = tb.ClassesNumerics2(ctx, labelAt)
		places = match.Index(classes)
	default:
		classes, places, err = tb.LabelClasses(ctx, w.Log, labelAt)
	}
	if err != nil {
		return err
	}
	if err := r.IdentifyBy(ctx, []string{t.Text}, record.SameTexts); err != nil {
		return err
	}
	c := &labeledTexts{name: "text_csv", classes: classes, options: t.Options}
	c.read = func(fields [][]byte) (string, int, error) {
		label := strings.TrimSpace(string(fields[labelAt]))
		if !exact {
			label = string(column.Trim([]byte(label)))
		}
		class, known := places[label]
		if !known {
			return "", 0, fmt.Errorf("column %s: unknown class %q (expected one of %s)", t.Label, diag.Short(label), diag.List(classes))
		}
		return string(fields[textAt]), class, nil
	}
	return c.fill(ctx, w, r)
}
