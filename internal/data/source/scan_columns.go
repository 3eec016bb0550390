package source

import (
	"context"
	"errors"
	"slices"

	reader "github.com/dlnode/dlnode/internal/data/table"

	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// This file decides what a scan does about the columns that a part lacks.

// lacking returns the columns of the query that are neither stored in a part nor among its partitions. Their values
// are missing if the format has nulls, and they are optional or in another part. Otherwise lacking fails.
func (s *scan) lacking(p *openPart, stored []string, hasNulls bool) (lacking []string, _ error) {
	own := slices.Concat(stored, without(p.keys(), stored))
	header := match.NewHeader(own)
	for _, name := range distinct(slices.Concat(s.Columns, s.Kept)) {
		if header.Find(name) >= 0 {
			continue
		}
		switch isMissing, err := s.mayLack(p, name, own, hasNulls); {
		case err != nil:
			return nil, err
		case isMissing:
			lacking = append(lacking, name)
		}
	}
	if _, err := match.Columns(own, false, without(s.Columns, lacking)...); err != nil {
		return nil, &MissingColumns{error: err, Found: own}
	}
	if _, err := match.Columns(own, false, without(s.Kept, lacking)...); err != nil {
		return nil, &MissingColumns{error: err, Found: own, Kept: true}
	}
	return lacking, nil
}

// dropOuterValues empties the columns that have their value from a folder above the table, although other parts store
// them.
func (s *scan) dropOuterValues(columns []reader.GroupColumn) error {
	for i, c := range columns {
		if c.Index >= 0 || c.Constant == "" || match.Column(s.catalog.Partitions, c.Name) >= 0 {
			continue
		}
		headers, err := s.headers()
		if err != nil {
			return err
		}
		if slices.ContainsFunc(headers, func(other []string) bool { return match.Column(other, c.Name) >= 0 }) {
			columns[i].Constant = ""
		}
	}
	return nil
}

// MissingColumns is the error for a part that lacks columns of a query.
type MissingColumns struct {
	error
	Found []string // the columns of the part
	Kept  bool     // it lacks only kept ones
}

// mayLack reports whether a column is missing in the rows of a part, which has only its own columns.
func (s *scan) mayLack(p *openPart, name string, own []string, hasNulls bool) (bool, error) {
	if isKey := match.Column(s.catalog.Partitions, name) >= 0; isKey || !hasNulls {
		return isKey, nil
	}
	headers, err := s.headers()
	hasIt := func(other []string) bool { return match.Column(other, name) >= 0 && shareMostInAnyCase(own, other) }
	if err != nil || slices.ContainsFunc(headers, hasIt) {
		return true, err
	}
	isOptional := slices.Contains(s.Optional, name)
	if isOptional && !s.absent[name] {
		s.absent[name] = true
		p.notes.Warn(absentText, name)
	}
	return isOptional, nil
}

func shareMostInAnyCase(a, b []string) bool {
	respelled := &Layout{Stored: a}
	new(Columns).respell(respelled, b)
	return ShareMostColumns(respelled.Stored, b)
}

// readHeaders returns the different headers of the parts. That of a stream has the columns of its first block.
// A part that is invalid has none, and is reported when its rows are read.
func (s *scan) readHeaders(ctx context.Context) ([][]string, error) {
	var headers [][]string
	add := func(header []string) {
		if !slices.ContainsFunc(headers, func(known []string) bool { return slices.Equal(known, header) }) {
			headers = append(headers, header)
		}
	}
	errEnough := errors.New("the columns are known")
	peek := s.catalog.newScan(ctx, Query{Format: s.Format}, func(b *Block) error {
		add(b.Header)
		return errEnough
	})
	err := s.eachPart(ctx, false, func(p *openPart) error {
		switch {
		case p.footer != nil:
			add(Visible(p.footer.Columns(), p.Schema))
		case len(s.catalog.Parts) > 1 && p.Size != NotRegular:
			if err := peek.read(ctx, p); retry.IsTransient(err) {
				return err
			}
		}
		return nil
	})
	return headers, err
}
