package dataset

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/field"
)

// RowRoles holds the fields of a table that say how its rows are split, weighted and labeled.
type RowRoles struct {
	SplitByTime  string `yaml:"split_by_time,later,omitempty" json:"split_by_time,omitempty"`   // column of dates or numbers; the most recent rows are used as the test set, and the preceding rows as the validation set
	SplitByGroup string `yaml:"split_by_group,later,omitempty" json:"split_by_group,omitempty"` // column that identifies groups, such as a patient ID; rows in the same group are always assigned to the same split; the column is not used as a feature unless it is explicitly listed as one
	SampleWeight string `yaml:"sample_weight,later,omitempty" json:"sample_weight,omitempty"`   // column that contains the loss weight for each row; the column is not used as a feature unless it is explicitly listed as one
	MultiLabel   string `yaml:"multi_label,later,omitempty" json:"multi_label,omitempty"`       // label separator for a multi-label target, such as ";"; a value may also be a JSON array of labels; "multi_hot" reads vectors such as [1, 0, 1]; the model needs one sigmoid unit per label
}

func (r RowRoles) validate(targets []string) error {
	return errors.Join(
		field.Check(r.SplitByTime == "" || r.SplitByGroup == "", "split_by_group", r.SplitByGroup, "either split_by_time or split_by_group"),
		field.Check(r.SampleWeight == "" || !slices.Contains(targets, r.SampleWeight), "sample_weight", r.SampleWeight, "a column other than the target"),
		field.Check(r.MultiLabel == "" || len(targets) == 1, "multi_label", r.MultiLabel, "a single target column"))
}

// addTo appends the roles to the data section of a first job.
func (r RowRoles) addTo(f *trait.Fields) {
	if r.MultiLabel == tabular.MultiHot {
		f.Add("multi_label", r.MultiLabel, "a row has 1 or 0 for each label")
	} else {
		f.Add("multi_label", r.MultiLabel, "a row can have several labels, in a list or with this separator")
	}
	f.Add("split_by_time", r.SplitByTime, "remove this to split the rows at random")
	f.Add("split_by_group", r.SplitByGroup, "remove this if the model will be used for the same IDs")
	f.Add("sample_weight", r.SampleWeight, "weights each row in the loss and in the scores")
}

// rejectInOldReader returns an error if a role or a text column is given. The readers of old numerics versions call it,
// since they would ignore both.
func (r RowRoles) rejectInOldReader(env Env, texts bool) error {
	if texts || r != (RowRoles{}) {
		return fmt.Errorf("texts, split_by_time, split_by_group, sample_weight and multi_label are not supported by runs with numerics: %d (start a new run)", env.Numerics)
	}
	return nil
}

// SplitPoint returns the index nearest to cut at which a training set can be split without dividing a record, the records
// with the same input, a group of split_by_group or a moment of split_by_time. It returns train.Len() if there is no such index. train
// must not be a [Slice].
func SplitPoint(train Dataset, cut int) int { return manifestOf(train).Groups.Cut(cut, train.Len()) }

// fillTable fits the preprocessing that o does not give, then writes the training and test sets. describe is called in between.
func fillTable(ctx context.Context, env Env, w *setWriter, t *source.Records, o tabular.Options, describe func(*tabular.Fitted) Info) error {
	r, err := tabular.Fit(ctx, t, o, &w.budget, w.Log)
	if err != nil {
		return err
	}
	if err := r.FindSeries(ctx); err != nil {
		return err
	}
	if r.TextStats.Texts > 0 {
		noteTexts(w, r.TextStats, r.Transform.Tokenizer)
	}
	info := describe(r)
	r.Account()
	w.account(t.Usage)
	meta := tableMeta(info, w.numerics)
	if err := w.reserve(meta, len(t.Train)+len(t.Test)); err != nil {
		return err
	}
	next := func() (tabular.Sink, error) { return w.part(meta) }
	if err := r.Write(ctx, next, env.bufferBytes, w.progress); err != nil {
		return err
	}
	w.manifest.Groups = r.Groups
	w.manifest.Skipped, w.manifest.SkippedCount, err = r.Skipped(w.least())
	return err
}

// setLabels describes the target columns of a table. A single column is the whole label, and so are several regression targets.
func (i *Info) setLabels(targets []string, classes [][]string) {
	i.Target = len(targets)
	switch {
	case i.Preprocess.MultiLabel():
		i.Target, i.Classes = len(classes[0]), 0
	case len(targets) == 1:
		i.Classes, i.ClassNames = len(classes[0]), classes[0]
	case slices.ContainsFunc(classes, func(c []string) bool { return c != nil }):
		for k, name := range targets {
			i.Labels = append(i.Labels, Label{Name: name, Len: 1, Classes: len(classes[k]), ClassNames: classes[k]})
		}
	}
}

// labels returns an Info that describes only the labels of m, as data files store them.
func (m *Preprocessing) labels() Info {
	info := Info{Classes: len(m.ClassNames), ClassNames: m.ClassNames, Preprocess: m.Preprocess}
	if len(m.Labels) > 0 {
		return info.ForOutputs(m.Labels)
	}
	return info
}

// evaluatedTargets is givenTargets for the data on which a model is evaluated.
func evaluatedTargets(model Info) []tabular.GivenTarget {
	all := givenTargets(model)
	for _, t := range all {
		if t.Classes != nil {
			t.Classes.AllowSigns()
		}
	}
	return all
}

// givenTargets returns the preprocessing of each target column that info describes, or nil if it describes none.
func givenTargets(info Info) (all []tabular.GivenTarget) {
	columns, labels := info.Preprocess.TargetColumns(), info.Labels
	switch {
	case len(labels) > 0:
	case info.Classes > 0 && !info.Preprocess.MultiLabel():
		labels = []Label{{Classes: info.Classes, ClassNames: info.ClassNames}}
	default:
		labels = mapped(columns, func(c Column) Label { return Label{Name: c.Name} })
	}
	for _, l := range labels {
		t := tabular.GivenTarget{Column: Column{Name: l.Name, Scale: 1}}
		if k := slices.IndexFunc(columns, func(c Column) bool { return c.Name == l.Name }); k >= 0 {
			t.Column = columns[k]
		} else if l.Classes > 0 {
			t.Classes = match.NewClasses(l.ClassNames, l.Classes)
		}
		all = append(all, t)
	}
	return all
}
