package tabular

import (
	"cmp"
	"context"
	"slices"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
)

// Columns returns those columns of a header that a [GivenCoder] reads.
func Columns(header []string, o Options) map[string]bool {
	used, find := map[string]bool{}, match.NewHeader(header)
	names := slices.Concat(Fields(o.Given.Features), o.TargetNames())
	if o.SampleWeight != "" {
		names = append(names, o.SampleWeight)
	}
	for _, name := range names {
		if at := find.Find(name); at >= 0 {
			used[header[at]] = true
		}
	}
	return used
}

// GivenCoder returns the coder of t for a preprocessing that is wholly given, and has no images. Unlike [Fit], it
// treats each row by itself.
func GivenCoder(ctx context.Context, t *source.Records, o Options) (*Coder, error) {
	r, err := withGiven(ctx, t, o)
	if err != nil {
		return nil, err
	}
	return r.coder(), nil
}

// withGiven prepares the encoding of t, which needs only the [Columns].
func withGiven(ctx context.Context, t *source.Records, o Options) (*Fitted, error) {
	if _, err := spreadNested(ctx, t, &o); err != nil {
		return nil, err
	}
	r := &Fitted{Options: o, Table: Table{t}, log: &diag.Log{}, Transform: o.Given.Features}
	r.header = match.NewHeader(t.Header)
	r.spell()
	if err := r.adoptTargets(); err != nil {
		return nil, err
	}
	if _, err := match.Columns(t.Header, false, slices.Concat(Fields(r.Transform), r.TargetNames())...); err != nil {
		return nil, err
	}
	isUnread := func(v NAValue) bool { return v.Column != "" && r.header.Find(v.Column) < 0 }
	r.NAValues = slices.DeleteFunc(r.NAValues, isUnread)
	if err := r.applyMarkers(); err != nil {
		return nil, err
	}
	for _, target := range r.Given.Targets {
		r.adapted = append(r.adapted, target.Column)
	}
	r.adapted = append(r.adapted, r.Transform.Columns...)
	if err := r.addZoneRules(r.adapted); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(r.adapted, func(c Column) bool { return c.Read != nil && c.Read.Comma }) {
		if err := r.adaptGiven(ctx); err != nil { // the preprocessing may be that of a text file
			return nil, err
		}
	} else if !r.guessesFields() {
		r.adapted = WithDateOrder(r.adapted, r.DateOrder)
	}
	r.labels = make([]*column.Survey, len(r.TargetNames()))
	weights := r.SampleWeight
	r.SampleWeight = "" // findTarget would need a survey of them
	if err := r.findTarget(ctx); err != nil || weights == "" {
		return r, err
	}
	return r, r.findWeights(weights)
}

// findWeights reads a column as the sample weights: as Booleans if its first value is one, and otherwise as numbers.
func (r *Fitted) findWeights(name string) error {
	places, err := match.Columns(r.Header, false, name)
	if err != nil {
		return err
	}
	read := &column.Reading{Comma: r.Decimal == "comma", NA: r.marksOf(name)}
	r.target.weight = &labelColumn{name: name, at: places[0], number: &Column{Name: name, Scale: 1, Read: read}}
	for _, row := range r.Train {
		fields, err := r.Fields(row, nil)
		if err != nil {
			return err
		}
		if field := column.Trim(fields[places[0]]); !column.IsMissing(field) {
			_, isTruth := column.ParseTruth(field)
			_, isNumber := column.Parse(field)
			read.Truth = isTruth && !isNumber
			break
		}
	}
	return nil
}

// TargetCounts describes the targets of the training rows.
type TargetCounts struct {
	Classes []int // the rows of each class of a single target
	Invalid int   // rows
	Cause   error // of the first invalid row
}

// CountTargets counts the targets of the training rows. classes is 0 unless there is a single target with classes.
func (r *Fitted) CountTargets(ctx context.Context, classes int) (c TargetCounts, _ error) {
	c.Classes = make([]int, classes)
	y := make([]float32, r.target.width())
	err := r.EachOf(ctx, r.Train, r.target.places(), func(_ int, fields [][]byte) error {
		switch _, invalid := r.target.encode(fields, y); {
		case invalid != nil:
			c.Invalid, c.Cause = c.Invalid+1, cmp.Or(c.Cause, invalid)
		case classes > 0:
			c.Classes[int(y[0])]++
		}
		return nil
	})
	return c, err
}

// ReportChanges warns as [Fitted.Write] does of training rows that are unlike those of the given features. It returns
// the subjects of these warnings. It does nothing unless features are given.
func (r *Fitted) ReportChanges(ctx context.Context) (subjects []Subject, _ error) {
	if r.Given.Features == nil {
		return nil, nil
	}
	found, drift := Warnings{}, &Drift{}
	err := r.coder().Encode(ctx, source.InFileOrder(r.Train), Output{
		Compact: true,
		Drift:   drift,
		Sample: func(row int, s *Sample) error {
			found.Add(row, s.Warnings)
			return nil
		},
		Invalid: func(int, error) error { return nil }, // decoding their row groups reports them
	})
	r.report(found, drift)
	for _, t := range found.List() {
		subjects = append(subjects, t.Subject())
	}
	return subjects, err
}
