package guess

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/nested"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/format/advice"
)

// This file finds the columns whose values are lists of IDs.

// The bounds of a list's maxlen in a first job. A sample stores that many indices, however short its list is.
const (
	shortestMaxLen = 8
	longestMaxLen  = 64
)

// A listSurvey describes the lists in the sample of a column.
type listSurvey struct {
	lists, others int // the values that are lists of strings and integers, and the others that are not missing
	elements      int
	longest       int
	hasStrings    bool // some element is no integer
	distinct      map[uint64]bool
}

var (
	integer = regexp.MustCompile(`^-?\d+$`)
	decimal = regexp.MustCompile(`^-?\d+(\.\d*(e[+-]?\d+)?|e[+-]\d+)$`)
)

func (s *listSurvey) add(field []byte) {
	if column.IsMissing(column.Trim(field)) {
		return
	}
	ids, ok := nested.AppendIDs(nil, field)
	if !ok || slices.ContainsFunc(ids, isFraction) {
		s.others++
		return
	}
	s.lists, s.elements, s.longest = s.lists+1, s.elements+len(ids), max(s.longest, len(ids))
	for _, id := range ids {
		if hash := column.HashID("", id); !s.distinct[hash] {
			s.distinct[hash] = true
			s.hasStrings = s.hasStrings || !integer.Match(column.CanonicalID(id))
		}
	}
}

// isFraction reports whether an element of a list is a number, but no integer.
func isFraction(id []byte) bool {
	return bytes.ContainsAny(id, ".+-") && decimal.Match(column.CanonicalID(id))
}

// guessLists selects the columns with lists of IDs, and returns them. given has the columns that the user named as IDs.
func (l *evidence) guessLists(ctx context.Context, given []int) (lists []int, _ error) {
	if l.input != "" {
		return nil, nil
	}
	for _, i := range l.unused(func(i int) bool { return strings.HasPrefix(l.surveys[i].Others.Field, "[") }) {
		s, err := l.surveyLists(ctx, i)
		if err != nil {
			return nil, err
		}
		name := l.Header[i]
		isNamed := slices.Contains(given, i) || namesID(strings.TrimRight(name, "sS"))
		isOptional := s.longest == 1 && s.elements < s.lists // one ID or none is no vector with gaps
		isVector := l.nested[i] && !isNamed && !isOptional && !s.hasStrings
		switch {
		case s.elements == 0 || 99*s.others > s.lists, isVector && len(s.distinct) < minIDs:
		case isVector:
			const text = "Column %s has lists of equally many integers, which are read as quantities; " +
				"if they are IDs, add %s"
			l.note(text, name, advice.Flag("ids", name))
		case isNamed || float64(s.elements) >= someRepeats*float64(len(s.distinct)):
			l.embedList(i, s)
			lists = append(lists, i)
		}
	}
	return lists, nil
}

// surveyLists surveys a column in the sample, or in as much of it as has a few million elements.
func (l *evidence) surveyLists(ctx context.Context, at int) (*listSurvey, error) {
	const mostBytes = 16 << 20
	s, read := &listSurvey{distinct: map[uint64]bool{}}, 0
	return s, l.EachOf(ctx, l.sample, []int{at}, func(_ int, fields [][]byte) error {
		if read < mostBytes {
			s.add(fields[at])
			read += len(fields[at])
		}
		return nil
	})
}

// embedList makes a feature of a column with lists of IDs.
func (l *evidence) embedList(at int, s *listSurvey) {
	name, maxLen := l.Header[at], shortestMaxLen
	for maxLen < min(s.longest, longestMaxLen) {
		maxLen *= 2
	}
	rows := l.growth * float64(l.surveys[at].Rows-l.surveys[at].Missing.N)
	values := distinctAfterGrowth(len(s.distinct), s.elements, max(1, rows/float64(s.lists+s.others)))
	if l.periods != nil {
		values *= roomToGrow
	}
	l.IDLists = append(l.IDLists, tabular.IDListColumn{Name: name, MaxLen: maxLen, Bins: binsFor(values)})
	l.used[at], l.nested[at] = true, false
	const kind = "%s: lists of up to %d of about %d IDs"
	l.Columns[at] = fmt.Sprintf(kind, tabular.ShownName(name), s.longest, len(s.distinct))
	l.note("Column %s has lists of IDs; the model averages the embeddings of up to %d IDs of a list", name, maxLen)
}
