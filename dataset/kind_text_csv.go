package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/field"
)

// TextCSV reads a table with a text column and a label column. Each text is converted to a sequence of token IDs, as in
// [TextFolder]. The label column is handled like the target column in [CSV]: numeric labels are treated as regression targets if
// the job uses a regression loss, and as class labels otherwise. To use multiple text columns, or to combine text with other
// features, use [CSV].
type TextCSV struct {
	Table        `yaml:",inline"`
	RowOrder     `yaml:",inline"`
	RowRoles     `yaml:",inline"`
	Text         string   `yaml:"text" json:"text"`                                       // name of the text column
	Label        string   `yaml:"label" json:"label"`                                     // name of the label column
	Classes      []string `yaml:"classes" json:"classes"`                                 // class names, in the order of their class IDs; by default the labels of the training rows, sorted
	Decimal      string   `yaml:"decimal,later,omitempty" json:"decimal,omitempty"`       // decimal separator of numeric labels and weights: "point" or "comma"; detected by default
	DateOrder    string   `yaml:"date_order,later,omitempty" json:"date_order,omitempty"` // which comes first in the dates of split_by_time: "day" or "month"; detected by default
	text.Options `yaml:",inline"`
}

// Kind returns "text_csv".
func (*TextCSV) Kind() string { return "text_csv" }

func (t *TextCSV) descriptor() descriptor {
	d := t.describe()
	d.Set, d.ByTime = trait.Set{Samples: trait.Texts, Text: &t.Options, Fields: t.jobFields}, t.SplitByTime != ""
	d.open, d.adopts, d.followsLoss, d.rows = t.open, t.acceptedPart, t.followsLoss, t.tableSource
	d.forPath, d.openFor, d.detect, d.rank = t.forPath, t.openFor, detectTextCSV, labeledData
	return d
}

func detectTextCSV(_ context.Context, p *probe) (*Guess, error) {
	t, err := p.labeled()
	if t == nil || !t.OnlyText {
		return nil, err
	}
	spec := &TextCSV{Table: t.rows, RowRoles: t.roles(), Text: t.Texts[0], Label: t.Targets[0], Options: t.TextOptions}
	spec.DateOrder = t.DateOrder
	return t.guess(spec), nil
}

func (t *TextCSV) jobFields(published bool) trait.Fields {
	f := t.fields()
	f.Add("text", t.Text, "the text column")
	f.Add("label", t.Label, "the column to predict")
	addTextOptions(&f, &t.Options, published)
	f.Add("date_order", t.DateOrder, "which comes first in dates such as 1/2/2024")
	t.RowRoles.addTo(&f)
	addSplit(&f, t.TestSplit, t.OnBroken)
	return f
}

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
		field.Check(t.Classes == nil || t.MultiLabel == "", "classes", t.Classes, "none when multi_label is set"),
		field.OneOf("decimal", cmp.Or(t.Decimal, "auto"), "auto", "point", "comma"),
		field.OneOf("date_order", cmp.Or(t.DateOrder, "auto"), "auto", "day", "month"),
		t.RowRoles.validate([]string{t.Label}), t.Options.Validate())...)
}

func (t *TextCSV) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	if numerics.TextLabelsAreClasses.In(env.Numerics) {
		if err := t.RowRoles.rejectInOldReader(env, false); err != nil {
			return nil, nil, err
		}
	}
	own := *t
	if own.Options, err = withTokenizer(env, t.Options); err != nil {
		return nil, nil, err
	}
	return decodeRecords(ctx, env, &own, nil, func(ctx context.Context, w *setWriter, tb *source.Records) error {
		_, textErr := tb.Column("text", t.Text)
		_, labelErr := tb.Column("label", t.Label)
		if err := cmp.Or(textErr, labelErr); err != nil {
			return err
		}
		if numerics.TextLabelsAreClasses.In(env.Numerics) {
			return own.fillNumerics3(ctx, w, tb)
		}
		return own.fill(ctx, env, w, tb)
	})
}

func (t *TextCSV) tableSource(env Env, other *Other) (*source.Table, error) {
	return t.sourceFor(tableUse{order: t.RowOrder, roles: t.RowRoles, columns: []string{t.Label}}, env, other)
}

func (*TextCSV) followsLoss(version int) bool { return !numerics.TextLabelsAreClasses.In(version) }

func (t *TextCSV) acceptedPart(m *Preprocessing) *Preprocessing { return m.forTexts(t.Options) }

// forPath returns a spec that reads path as a table of texts with t's columns, or nil if the model takes no texts or path is no table.
// A directory or a zip file of tables counts as a table only if t is the job's own spec.
func (t *TextCSV) forPath(o *Other, path string, job Spec) Spec {
	isTable := isTextTable(path)
	if job == t && !isTable {
		_, findErr := source.FindFiles(path)
		isTable = findErr == nil && (!source.IsArchive(path) || strings.HasSuffix(strings.ToLower(path), ".zip"))
	}
	if o.Like.samples() != trait.Texts || !isTable {
		return nil
	}
	spec := newTextCSV()
	spec.Table, spec.Text, spec.Label, spec.SampleWeight = t.at(path), t.Text, t.Label, t.SampleWeight
	return spec
}

// openFor reads a table of texts.
func (t *TextCSV) openFor(ctx context.Context, env Env, o *Other) (train, test Dataset, err error) {
	if o.steps().Text == nil {
		return nil, nil, o.wrongKind("texts")
	}
	options := t.fitting(env)
	options.Given = tabular.Given{Features: t.features(o.Like.Preprocess.Text), Targets: evaluatedTargets(o.Like)}
	if options.Given.Targets == nil {
		return nil, nil, errors.New("the model records neither classes nor the units of its label")
	}
	return decodeRecords(ctx, env, o, nil, func(ctx context.Context, w *setWriter, g *source.Records) error {
		if _, err := match.Columns(g.Header, false, t.Text, t.Label); err != nil {
			return fmt.Errorf("%w: specify the text and label columns with --on \"text_csv: {path: FILE, text: NAME, label: NAME}\"", err)
		}
		return o.fillTable(ctx, env, w, g, options)
	})
}

// fitting returns the settings of a [CSV] whose only feature is the text.
func (t *TextCSV) fitting(env Env) tabular.Options {
	c := CSV{Table: t.Table, RowOrder: t.RowOrder, RowRoles: t.RowRoles, Target: t.Label, Decimal: t.Decimal, DateOrder: t.DateOrder,
		Numeric: []string{}, Texts: []string{t.Text}, TextOptions: &t.Options}
	o := c.options(env)
	o.Loss, o.OnlyText = cmp.Or(env.Target, "class"), true
	return o
}

// features returns the preprocessing that encodes the text column with a given tokenizer.
func (t *TextCSV) features(tokenizer *text.Tokenizer) *Columns {
	return &Columns{Texts: []string{t.Text}, Tokenizer: tokenizer}
}

// fill writes the texts of a table.
func (t *TextCSV) fill(ctx context.Context, env Env, w *setWriter, tb *source.Records) error {
	o := t.fitting(env)
	if m := env.Fitted; m != nil {
		o.Given.Targets = givenTargets(m.labels())
		if m.Preprocess.Text != nil {
			o.Given.Features = t.features(m.Preprocess.Text)
		}
	}
	if o.Given.Targets == nil {
		o.Given.Targets = givenTargets(Info{Classes: len(t.Classes), ClassNames: t.Classes})
	}
	return fillTable(ctx, env, w, tb, o, func(r *tabular.Fitted) Info {
		cols := r.Transform
		info := Info{Name: t.Kind(), Input: []int{cols.Len()}, Preprocess: &Preprocess{Text: cols.Tokenizer}}
		if len(cols.Targets) > 0 {
			info.Preprocess.Target = &cols.Targets[0]
		}
		info.setLabels(r.ClassNames())
		return info
	})
}
