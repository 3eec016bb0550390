package parts

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/format/urls"
)

// A survey finds the rows that a table has of each time. It opens only the parts that an earlier stock lacks.
type survey struct {
	*Table
	files  map[string]*source.File
	listed []Part // sorted by name; those that were opened have Rows
	stock  stock
}

func newSurvey(ctx context.Context, o Options, last *pastNight) (_ *survey, err error) {
	earlier, passed := cmp.Or(last.History, &History{}).Stock, last.passedParts(o)
	s := &survey{Table: newTable(o), stock: stock{}}
	s.History = o.history()
	isKnown := func(p *Part) bool {
		return earlier[p.passKey()].Times != nil || passed[p.passKey()] || s.isExcluded(&source.File{Path: p.Name})
	}
	if s.files, err = s.listTraining(ctx, isKnown); err != nil {
		return nil, err
	}
	s.listed = slices.DeleteFunc(s.Parts, func(p Part) bool { return s.isExcluded(s.files[p.Name]) })
	if err := s.passUnreadable(ctx, passed); err != nil {
		return nil, err
	}
	if err := s.recognize(ctx, earlier, lastTime(last.left)); err != nil {
		return nil, err
	}
	added, err := s.open(ctx, func(p *Part) bool { return s.timesOf(p) == nil })
	for i := range added {
		s.stock.add(&added[i])
	}
	s.noteUndated(added)
	return s, err
}

// isExcluded reports whether the partitions of a part show that the job excludes it. It then need not be readable.
func (s *survey) isExcluded(f *source.File) bool {
	return s.options.Cut.excludes(s.options.Cut.partitionTime(f))
}

func (s *survey) timesOf(p *Part) tallies { return s.stock[p.passKey()].Times }

// having returns a function that reports whether a part has rows of a wanted time.
func (s *survey) having(isWanted func(Time) bool) func(*Part) bool {
	return func(p *Part) bool { return slices.ContainsFunc(slices.Collect(maps.Keys(s.timesOf(p))), isWanted) }
}

// open returns the wanted parts with their times, unless where selects none of their rows.
func (s *survey) open(ctx context.Context, isWanted func(*Part) bool) ([]Part, error) {
	s.Parts = slices.DeleteFunc(slices.Clone(s.listed), func(p Part) bool { return p.Footer != 0 || !isWanted(&p) })
	if err := s.date(ctx, s.files); err != nil {
		return nil, err
	}
	for _, p := range s.Parts {
		at, _ := slices.BinarySearchFunc(s.listed, p, compareNames)
		s.listed[at] = p
	}
	return slices.DeleteFunc(slices.Clone(s.listed), func(p Part) bool { return p.Footer == 0 || !isWanted(&p) }), nil
}

func compareNames(a, b Part) int { return strings.Compare(a.Name, b.Name) }

// recentDays is the age up to which rows are expected to change, as when their labels arrive late.
const recentDays = 31

// recognize takes the parts that have not changed from an earlier stock. In a folder, it checks the stamps of only the
// recent parts. One that can no longer be read counts as unchanged, and fails only a night that needs it.
// Ages count from the last time that was learned.
func (s *survey) recognize(ctx context.Context, earlier stock, learned Time) error {
	ages := earlier.total().until(learned).ages()
	isRecent := func(at Time) bool { return ages[at] <= recentDays }
	return parallel.Ahead(ctx, len(s.listed), requests, func(i int) (isSame bool, _ error) {
		p := &s.listed[i]
		was, isKnown := earlier[p.passKey()]
		isChecked := urls.IsBucket(s.options.Path) || slices.ContainsFunc(was.Times.times(), isRecent)
		if !isKnown || !isChecked || was.isOpaque() || s.unreadable[p.Name] != nil {
			return isKnown, nil
		}
		stamp, err := source.WithRetries(ctx, func() (record.Key, error) { return s.stampOf(ctx, p) })
		if err != nil && ctx.Err() == nil && source.IsFinal(err) {
			return true, nil
		}
		return stamp == was.Stamp, err
	}, func(i int, isSame bool) error {
		if key := s.listed[i].passKey(); isSame {
			s.stock[key] = stocked{earlier[key].Stamp, maps.Clone(earlier[key].Times), earlier[key].Undated}
		}
		return nil
	})
}

// stampOf returns [Part.Stamp]. A bucket lists the version of a part. The time of a file differs between the copies of
// a folder, so its footer and its targets stand for it.
func (t *Table) stampOf(ctx context.Context, p *Part) (record.Key, error) {
	if urls.IsBucket(t.options.Path) {
		return record.OfBytes([]byte(t.versions[p.Name])), nil
	}
	f, err := t.footerOf(ctx, p)
	if err != nil {
		return 0, err
	}
	stamp, target := f.digest, match.Column(f.Columns(), t.options.Target)
	if target < 0 {
		return stamp, nil
	}
	for number := range f.Rows() {
		column, err := t.downloadColumn(ctx, p, f, number, target)
		if err != nil {
			return 0, err
		}
		stamp = stamp.With(record.OfBytes(column.Content))
	}
	return stamp, nil
}

// digest completes the tallies of some times. It decodes one row group at a time.
func (s *survey) digest(ctx context.Context, codingOf func() (Coding, error), isWanted func(Time) bool) error {
	lacksDigest := func(p *Part, at Time) bool { return isWanted(at) && s.timesOf(p)[at].Digest == 0 }
	opened, err := s.open(ctx, func(p *Part) bool {
		return s.having(func(at Time) bool { return lacksDigest(p, at) })(p)
	})
	if err != nil || len(opened) == 0 {
		return err
	}
	if log := s.options.Log; log != nil {
		log.Info("comparing rewritten parts with the rows that were learned", "parts", len(opened))
	}
	coding, err := codingOf()
	if err != nil {
		return err
	}
	coding.Skip = true // an invalid row fails only a night that learns it
	set, err := newDecodingSet(Config{Binding: &s.Binding, Table: s.Table, Coding: coding})
	if err != nil {
		return err
	}
	var w workspace
	for i := range opened {
		var groups []group
		for number, slice := range opened[i].slices {
			if lacksDigest(&opened[i], slice.Time) {
				groups = append(groups, group{part: &opened[i], number: number, rows: slice.Rows, slice: slice})
			}
		}
		digests, err := set.digestsOf(ctx, groups, &w)
		if err != nil {
			return err
		}
		s.stock.setDigests(groups, digests)
	}
	return nil
}

// digestsOf returns the digests of some groups, which are sorted by their row groups.
func (s *Set) digestsOf(ctx context.Context, groups []group, w *workspace) (digests []uint64, _ error) {
	for len(groups) > 0 {
		n := 1
		for n < len(groups) && groups[n].name() == groups[0].name() {
			n++
		}
		from, err := source.WithRetries(ctx, func() (*download, error) {
			return s.table.download(ctx, &groups[0], s.usedColumns(), &w.download)
		})
		if err != nil {
			return nil, err
		}
		all, _, err := s.decode(ctx, groups[:n], from, w)
		if err != nil {
			return nil, err
		}
		for _, d := range all {
			digests = append(digests, uint64(d.digest))
		}
		groups = groups[n:]
	}
	return digests, nil
}
