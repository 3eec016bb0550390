package parts

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// A review holds the encoder's warnings on a row group. It follows the records in the cache, as JSON, so that the
// warnings do not depend on which process has decoded the row group. Records from other nodes have none.
type review struct {
	Tallies []tabular.Tally `json:"tallies,omitempty"` // rows count from the start of the table
	Drift   *tabular.Drift  `json:"drift,omitempty"`   // only for an evaluation; training checks the sample
	Rows    int             `json:"rows,omitempty"`    // that it covers, which may include those of neighboring pieces
}

// reviews sums up the reviews of the row groups that a set has read.
type reviews struct {
	added []atomic.Bool // by row group

	mu       sync.Mutex
	warnings tabular.Warnings
	drift    tabular.Drift
}

// encode returns nothing if there is nothing to report.
func (r review) encode() ([]byte, error) {
	if len(r.Tallies) == 0 && r.Drift == nil {
		return nil, nil
	}
	return json.Marshal(r)
}

// readReview adds the review in a file of the cache to those of the set, once for each row group.
func (s *Set) readReview(name string, f *rowFile, group int) error {
	if s.reviews.added[group].Load() || !strings.HasSuffix(name, allSuffix) {
		return nil
	}
	g := &s.groups[group]
	text, err := f.readRest(int64(g.rows) * int64(s.recordSize))
	var r review
	if err == nil && len(text) > 0 {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		return fmt.Errorf("the warnings on %v: %w", g, err)
	}
	if !s.reviews.added[group].Swap(true) {
		s.addReview(g, r)
	}
	return nil
}

// addReview adds the review of a row group. Training cannot wait for the totals, so it logs each subject at once.
func (s *Set) addReview(g *group, r review) {
	s.reviews.mu.Lock()
	defer s.reviews.mu.Unlock()
	s.reviews.warnings.Merge(r.Tallies...)
	if r.Drift != nil {
		s.reviews.drift.Add(*r.Drift)
	}
	if s.evaluates() {
		return
	}
	for _, t := range r.Tallies {
		if text := s.trainingWarning(g, t, cmp.Or(r.Rows, g.rows)); text != "" && s.isFirstWarning(t.Subject()) {
			s.log.Warn(text)
		}
	}
}

// trainingWarning returns the text for the warnings in a row group, or "" if the table's sample explains them.
func (s *Set) trainingWarning(g *group, t tabular.Tally, rows int) string {
	switch {
	case s.coding.Inherited:
		return t.Note(rowNames{s, g}, tabular.Refit).Text
	case t.Kind == column.UnseenCategory:
		const text = "column %s: categories that the preprocessing was not fitted to, such as %q in %s, are encoded " +
			"as all zeros (to learn all of them, list the column in ids)"
		return fmt.Sprintf(text, t.Column, t.Value, rowNames{s, g}.Origin(t.Row))
	case t.Kind == column.TruncatedText, t.Kind == column.UnknownWords: // the fit reports on the texts
		return ""
	case t.IsUsual(rows):
		return ""
	}
	return t.Note(rowNames{s, g}, "").Text
}

// reviewNotes returns the warnings on all row groups that the set has read.
func (s *Set) reviewNotes() (notes diag.Log) {
	s.reviews.mu.Lock()
	defer s.reviews.mu.Unlock()
	for _, t := range s.reviews.warnings.List() {
		notes = append(notes, t.Note(rowNames{set: s}, ""))
	}
	return append(notes, s.reviews.drift.Notes(s.coding.Options.Given.Features)...)
}

// rowNames implements [tabular.RowNames].
type rowNames struct {
	set   *Set
	group *group // whose review has the rows; if it is nil, all groups must be whole
}

func (n rowNames) locate(row int) (_ *Part, line int) {
	g := cmp.Or(n.group, &n.set.groups[n.set.groupOf(row)])
	return g.part, g.line() + row - g.first
}

func (n rowNames) InFirstFile(row int) bool {
	part, _ := n.locate(row)
	return part == n.set.groups[0].part
}

func (n rowNames) Origin(row int) string {
	part, line := n.locate(row)
	return fmt.Sprintf("%s:%d", part.Name, line)
}

func (n rowNames) Where(row int) string {
	part, line := n.locate(row)
	if len(n.set.Binding.Parts) == 1 {
		return fmt.Sprintf("line %d", line)
	}
	return fmt.Sprintf("line %d of %s", line, part.Name)
}
