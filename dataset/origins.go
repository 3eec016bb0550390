package dataset

import (
	"context"

	"github.com/dlnode/dlnode/dataset/archive"
	"github.com/dlnode/dlnode/internal/data/folder"
	"github.com/dlnode/dlnode/internal/data/tabular"
)

// Origins maps the ID of each sample to the file, or the line of a table, that it was read from. It lists the files or reads the
// table again. The result is empty for other kinds of data.
func Origins(ctx context.Context, spec Spec, env Env) (names map[uint64]string, err error) {
	switch s := spec.(type) {
	case *ImageFolder, *TextFolder, *CatsVsDogs, *IMDb:
		f, kind := folderOf(spec)
		if err := f.resolve(ctx, env, spec); err != nil {
			return nil, err
		}
		return f.origins(ctx, env, kind)
	case *CSV:
		return s.Table.origins(ctx, env)
	case *TextCSV:
		return s.Table.origins(ctx, env)
	case *Other:
		return s.origins(ctx, env)
	}
	return nil, nil
}

func (f *Folder) origins(ctx context.Context, env Env, kind folder.Kind) (map[uint64]string, error) {
	names := map[uint64]string{}
	return names, f.withFiles(ctx, env, func(files *archive.Files) error {
		t, err := f.tree(ctx, files, kind, env.Numerics)
		if err != nil {
			return err
		}
		for _, leaves := range [][]folder.Sample{t.Train, t.Test} {
			for _, l := range leaves {
				names[l.ID] = l.Name
			}
		}
		return nil
	})
}

func (t *Table) origins(ctx context.Context, env Env) (map[uint64]string, error) {
	names := map[uint64]string{}
	return names, t.with(ctx, env, func(g *tabular.Table) error {
		for row := range len(g.Train) + len(g.Test) {
			names[g.ID(row)] = g.Origin(row)
		}
		return nil
	})
}

func (o *Other) origins(ctx context.Context, env Env) (map[uint64]string, error) {
	switch o.Spec.(type) {
	case *TextFolder, *ImageFolder:
	default:
		return Origins(ctx, o.Spec, env)
	}
	f, kind := folderOf(o.Spec)
	names := map[uint64]string{}
	return names, f.withFiles(ctx, env, func(files *archive.Files) error {
		samples, err := kind.Samples(ctx, files, env.Numerics)
		for i, m := range samples {
			names[uint64(i)] = m.Name
		}
		return err
	})
}
