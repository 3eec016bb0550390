package dataset

import (
	"context"
	"slices"

	"github.com/dlnode/dlnode/dataset/archive"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// Origins maps the ID of each sample to the file, or the line of a table, that it was read from. It lists the files or reads the
// table again. The result is empty for other kinds of data.
func Origins(ctx context.Context, spec Spec, env Env) (names map[uint64]string, err error) {
	other, _ := spec.(*Other)
	if other != nil {
		spec = other.Spec
	}
	names = map[uint64]string{}
	switch s := spec.(type) {
	case *CSV:
		return names, s.origins(ctx, env, names)
	case *TextCSV:
		return names, s.origins(ctx, env, names)
	case *Chats:
		env.jsonFields = true
		return names, s.table().origins(ctx, env, names)
	}
	f, kind := folderOf(spec)
	if f == nil {
		return nil, nil
	}
	if err := f.resolve(ctx, env, spec); err != nil {
		return nil, err
	}
	return names, f.withFiles(ctx, env, func(files *archive.Files) error {
		if other != nil { // it numbers the files without regard to splits
			samples, err := kind.Samples(ctx, files, env.Numerics)
			for i, m := range samples {
				names[uint64(i)] = m.Name
			}
			return err
		}
		t, err := f.tree(ctx, files, kind, env.Numerics)
		if err != nil {
			return err
		}
		for _, l := range slices.Concat(t.Train, t.Test) {
			names[l.ID] = l.Name
		}
		return nil
	})
}

// origins adds the line of each row to names.
func (t *Table) origins(ctx context.Context, env Env, names map[uint64]string) error {
	return t.with(ctx, env, func(g *tabular.Table) error {
		for row := range len(g.Train) + len(g.Test) {
			names[g.ID(row)] = g.Origin(row)
		}
		return nil
	})
}
