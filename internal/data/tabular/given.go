package tabular

import (
	"context"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
)

// Given is preprocessing that is applied instead of being fitted. Either part may be absent.
type Given struct {
	Features *Transform // its Targets are not used
	Targets  []GivenTarget

	// Evaluation means that no model is trained on the rows. Rows of unknown classes are then skipped, and the job's lists of features
	// are not compared with the model's.
	Evaluation bool
	// Part is the split to evaluate, as in [source.Records.Rows]. Its rows take the place of the training rows.
	Part string
	// Time is the column by which the model's own data was split, or "". The table may lack it, and is not sorted by it.
	Time string
}

// GivenTarget is the preprocessing of a target column.
type GivenTarget struct {
	Column
	Classes *match.Classes // nil unless the column holds one class per row
}

// adoptTargets matches the given targets with the target columns of the options: by name as far as the names are the
// same, and otherwise by position. The targets keep the given order, which is that of the model's outputs.
func (r *Fitted) adoptTargets() error {
	if r.Given.Targets == nil {
		return nil
	}
	r.Given.Targets = slices.Clone(r.Given.Targets)
	names := r.TargetNames()
	var given, reordered []string
	for _, t := range r.Given.Targets {
		given = append(given, t.Name)
		if i := slices.IndexFunc(names, func(name string) bool { return match.SameColumn(name, t.Name) }); i >= 0 {
			reordered = append(reordered, names[i])
		}
	}
	switch {
	case len(names) != len(given):
		return fmt.Errorf("the model predicts %d targets (%s), but the job has %d (%s); use the same targets, or replace the last layer of the model",
			len(given), diag.List(given), len(names), diag.List(names))
	case len(names) > 1 && len(reordered) == len(names):
		names, r.Targets = reordered, reordered
	case len(names) > 1:
		if reordered != nil && !numerics.TargetsByPosition.In(r.Numerics) {
			names = alignTargets(names, given)
			r.Targets = names
		}
		r.log.Warn("the targets %s replace the model's targets %s, matched by position", diag.List(names), diag.List(given))
	}
	for k := range names {
		r.Given.Targets[k].Name = names[k]
	}
	return nil
}

// alignTargets returns names with those that given has at their positions there. The others keep their order.
func alignTargets(names, given []string) []string {
	aligned, rest := make([]string, len(given)), slices.Clone(names)
	for k := range given {
		if i := slices.IndexFunc(rest, func(name string) bool { return match.SameColumn(name, given[k]) }); i >= 0 {
			aligned[k] = rest[i]
			rest = slices.Delete(rest, i, i+1)
		}
	}
	for _, name := range rest {
		aligned[slices.Index(aligned, "")] = name
	}
	return aligned
}

// adoptFeatures checks that the table has the given features, and stops the others from being fitted.
func (r *Fitted) adoptFeatures(uses []use) error {
	if r.Given.Features == nil {
		return nil
	}
	places, err := match.Columns(r.Header, false, Fields(r.Given.Features)...)
	if err != nil && !r.Given.Evaluation {
		return fmt.Errorf("%w; the weights were trained on these columns, so add or rename them, or train from scratch", err)
	}
	if err != nil {
		return err
	}
	isInput := make([]bool, len(r.Header))
	for _, i := range places {
		isInput[i] = true
	}
	for i, name := range r.Header {
		if isInput[i] && slices.Contains(r.TargetNames(), name) {
			return fmt.Errorf("the target column %s is an input of the trained model (choose another target, or train from scratch)", name)
		}
		if r.hasRole(name) {
			continue
		}
		wanted := uses[i] != noInput || slices.Contains(r.embedded(), name)
		if wanted && !r.Given.Evaluation && !isInput[i] && i < r.OwnColumns() {
			r.log.Warn("column %s is not used as a feature: the weights were trained without it", ShownName(name))
		}
		uses[i] = noInput
	}
	r.Pictures, r.Texts = nil, nil
	r.images.columns = r.Given.Features.Pictures
	for _, c := range r.images.columns {
		r.Pictures = append(r.Pictures, r.Header[match.Column(r.Header, c.Name)])
	}
	r.images.places = r.places(r.Pictures)
	return nil
}

// adaptGiven adapts the given features and targets to the decimal separators and date orders of the table.
func (r *Fitted) adaptGiven(ctx context.Context) (err error) {
	var columns []Column
	for _, t := range r.Given.Targets {
		columns = append(columns, t.Column)
	}
	if r.Given.Features != nil {
		columns = append(columns, r.Given.Features.Columns...)
	}
	if err := r.addZoneRules(columns); err != nil {
		return err
	}
	remedy := "set decimal: point or decimal: comma"
	if r.Given.Evaluation {
		remedy = "specify it with --on \"csv: {path: FILE, target: NAME, decimal: comma}\", or decimal: point"
	}
	r.adapted, err = r.AdaptDecimals(ctx, r.Train, columns, r.Decimal, remedy)
	if err == nil && r.DateOrder == "auto" && !numerics.InheritedDateOrder.In(r.Numerics) {
		r.adapted, err = r.AdaptDates(ctx, r.Train, r.adapted)
	}
	if !r.guessesFields() {
		r.adapted = WithDateOrder(r.adapted, r.DateOrder)
	}
	return err
}

// checkGivenDates fails if neither the table, the job nor the model shows the order of day and month.
func (r *Fitted) checkGivenDates(ctx context.Context) error {
	if r.guessesFields() {
		return nil
	}
	remedy := "set date_order: day or month"
	if r.Given.Evaluation {
		remedy = `specify it with --on "csv: {path: FILE, target: NAME, date_order: month}", or date_order: day`
	}
	return r.checkDates(ctx, slices.Concat(r.Train, r.Test), r.adapted, remedy)
}

// givenTarget returns the reader of given target k, whose fields are at index at.
func (r *Fitted) givenTarget(k, at int) labelColumn {
	t := &r.Given.Targets[k]
	l := labelColumn{name: t.Name, at: at, given: t.Classes}
	switch {
	case MultiLabel(&t.Column):
		l.given, l.separator = match.NewClasses(t.Names, 0), t.Read.Separator
	case t.Classes == nil:
		l.number = &r.adapted[k]
		l.isStrict = !r.guessesFields() && !keepsCodes(r.marksOf(r.Header[at]))
		return l
	}
	if r.foldsSigns() {
		l.given.AllowSigns()
	}
	l.classes, l.class = l.given.Names, match.Index(l.given.Names)
	l.translateIDs(r.Type(at).Classes)
	return l
}

// encoder returns the encoder of the table's features.
func (r *Fitted) encoder() *Encoder {
	t := *r.Transform
	if r.Given.Features != nil {
		t.Columns, t.Impute = r.adapted[len(r.Given.Targets):], r.imputes()
	}
	c := newEncoder(&t, r.places(featureNames(&t)), r.images.room)
	c.ownTexts, c.guesses = r.Given.Features == nil, r.guessesFields()
	return c
}
