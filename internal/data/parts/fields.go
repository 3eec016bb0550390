package parts

import (
	"context"
	"errors"
	"slices"

	"github.com/dlnode/dlnode/internal/data/match"
	reader "github.com/dlnode/dlnode/internal/data/table"
)

// Fields returns the text of some columns for the samples with some IDs. It downloads these columns of their row
// groups. The result has nil for a row that cannot be parsed.
func (s *Set) Fields(ctx context.Context, ids []uint64, columns []string) ([][]string, error) {
	if s.table == nil {
		return nil, errors.New("this node gets its samples from other nodes, and cannot read the table")
	}
	places, err := match.Columns(s.table.Columns, false, columns...)
	if err != nil {
		return nil, err
	}
	names := make([]string, len(places))
	for k, at := range places {
		names[k] = s.table.Columns[at]
	}
	fields, isRead := make([][]string, len(ids)), map[int]bool{}
	var memory []byte
	for _, id := range ids {
		group := s.groupOf(int(id))
		if isRead[group] {
			continue
		}
		isRead[group] = true
		from, err := s.table.download(ctx, &s.groups[group], names, &memory)
		if err == nil {
			err = s.readFields(ctx, group, from, ids, fields)
		}
		if err != nil {
			return nil, err
		}
	}
	return fields, nil
}

// readFields sets fields[k] to the downloaded columns of the sample with ids[k], if that is in the group.
func (s *Set) readFields(ctx context.Context, group int, from *download, ids []uint64, fields [][]string) error {
	g, p := &s.groups[group], from.place(s.groups[group:group+1])
	indexOf := func(line int) int {
		position := p.places[line-g.line()-p.first]
		if position < 0 {
			return -1
		}
		return slices.Index(ids, uint64(g.first+position))
	}
	isWanted := func(line int) bool { return indexOf(line) >= 0 }
	use := func(t *reader.Table) error {
		for i := range t.Len() {
			row, err := t.Row(i, nil)
			if err != nil {
				return err
			}
			k := indexOf(t.Line(i))
			for _, field := range row {
				fields[k] = append(fields[k], string(field))
			}
		}
		return nil
	}
	return from.footer.ReadRows(ctx, g.number, p.first, p.first+len(p.places), from.columns, isWanted, use)
}
