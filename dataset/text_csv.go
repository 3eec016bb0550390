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
	"github.com/dlnode/dlnode/internal/format/field"
)

// TextCSV reads a table with a column of texts and a column of classes. Texts become
// rows of word ids, as in a [TextFolder].
type TextCSV struct {
	Table        `yaml:",inline"`
	RowOrder     `yaml:",inline"`
	Text         string   `yaml:"text" json:"text"`       // name of the column of texts
	Label        string   `yaml:"label" json:"label"`     // name of the column of classes
	Classes      []string `yaml:"classes" json:"classes"` // names of the classes, from class 0 on; by default those of the training rows, sorted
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
		errs = append(errs, field.Check(c != "" && c == strings.TrimSpace(c), name, c, "a name without spaces around it"),
			field.Check(!slices.Contains(t.Classes[:i], c), name, c, "each class once"))
	}
	return errors.Join(append(errs,
		field.Check(len(t.Classes) != 1 && len(t.Classes) <= maxClasses, "classes", t.Classes, "2 to %d, or none for those of the rows", maxClasses),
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
	return rows.decode(ctx, env, &own, func(ctx context.Context, w *setWriter, tb *table) error {
		return own.fill(ctx, w, tb, released)
	})
}

// fill writes the texts of a table. released says that the names of classes are compared exactly.
func (t *TextCSV) fill(ctx context.Context, w *setWriter, tb *table, released bool) error {
	textAt, err := tb.column("text", t.Text)
	if err != nil {
		return err
	}
	labelAt, err := tb.column("label", t.Label)
	if err != nil {
		return err
	}
	classes := t.Classes
	places := placesOf(classes)
	switch {
	case classes != nil:
	case released:
		classes, err = tb.classes(ctx, labelAt)
		places = placesOf(classes)
	default:
		g := tb.grid()
		var labels *column.Survey
		if labels, err = g.names(ctx, g.train, labelAt, maxClasses); err == nil {
			classes, places, err = g.classes(w, labelAt, labels, "remove these rows")
			warnOfUnknown(w, g, t.Label, labels, "remove these rows")
		}
	}
	if err != nil {
		return err
	}
	ordered := make([]leaf, len(tb.train))
	for i, r := range tb.train {
		ordered[i].id = tb.row(r).id()
	}
	c := &corpus{
		name: "text_csv", classes: classes, options: t.Options, skip: tb.bad.skip,
		train: len(tb.train), test: len(tb.test), counted: byID(ordered), bad: tb.bad,
		read: func(i int) (document, error) {
			r := tb.row(pick(tb.train, tb.test, i))
			fields, err := r.fields()
			if err != nil {
				return document{}, err
			}
			label := strings.TrimSpace(fields[labelAt])
			if !released {
				label = string(column.Trim([]byte(label)))
			}
			class, known := places[label]
			if !known {
				return document{}, r.errorf("column %s: %q is not a class (want one of %s)", t.Label, short(label), someOf(classes))
			}
			return document{r.id(), fields[textAt], class}, nil
		},
	}
	return c.fill(ctx, w)
}

// classes returns the different names in a column of the training rows, without "".
func (t *table) classes(ctx context.Context, at int) ([]string, error) {
	seen := map[string]bool{}
	err := inOrder(ctx, len(t.train), func(i int) (string, error) {
		fields, err := t.row(t.train[i]).fields()
		if err != nil {
			return "", err
		}
		return strings.TrimSpace(fields[at]), nil
	}, func(_ int, name string) error {
		if name != "" {
			seen[name] = true
		}
		if len(seen) > maxClasses {
			return fmt.Errorf("column %s has more than %d classes (want the column of the classes)", t.header[at], maxClasses)
		}
		return nil
	})
	if err == nil && len(seen) < 2 {
		err = fmt.Errorf("column %s: classes [%s], want at least 2", t.header[at], someOf(classNames(seen)))
	}
	return classNames(seen), err
}
