package parts

import (
	"slices"

	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/supply"
	reader "github.com/dlnode/dlnode/internal/data/table"
)

// A process that is given the fit does not read the sample when it opens the table. It checks each row group of the
// sample when it needs that row group.

// download reads the used columns of a row group.
func (s *Set) download(group int, w *workspace) (*download, error) {
	g, used := &s.groups[group], s.usedColumns()
	if !g.isWhole() {
		return s.downloadShared(g)
	}
	want := g.part.Sampled[g.number]
	if !s.checksSample || want == 0 {
		return s.table.download(s.life, g, used, &w.download)
	}
	isUsed, isSampled := match.Set(used), match.Set(s.table.sampledColumns())
	isNeither := func(name string) bool { return !isUsed[name] && !isSampled[name] }
	d, err := s.table.download(s.life, g, slices.DeleteFunc(slices.Clone(s.table.Columns), isNeither), &w.download)
	if err != nil {
		return nil, err
	}
	if isAsOpened := d.version == ""; isAsOpened && d.only(isSampled).digest() != want {
		return nil, supply.OtherSampleError{Err: s.Changed(group)}
	}
	return d.only(isUsed), nil
}

// only returns some columns of a download.
func (d *download) only(columns map[string]bool) *download {
	some := *d
	isOther := func(c reader.GroupColumn) bool { return !columns[c.Name] }
	some.columns = slices.DeleteFunc(slices.Clone(d.columns), isOther)
	return &some
}
