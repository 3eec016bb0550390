package dataset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/dlnode/dlnode/dataset/archive"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// openFolder reads the files in folders that are called like the model's classes, wherever they are.
func (o *Other) openFolder(ctx context.Context, env Env, f *Folder, fits bool, kind fileKind) (train, test Dataset, err error) {
	if !fits {
		return nil, nil, o.wrongKind(kind.noun)
	}
	src, tmp, err := f.source(env)
	if err != nil {
		return nil, nil, err
	}
	defer src.Close() // only read from
	digest, err := src.Digest(ctx)
	if err != nil {
		return nil, nil, err
	}
	return decodeOnce(ctx, env, o, digest, func(ctx context.Context, w *setWriter) error {
		files, err := src.List(ctx, tmp)
		if err != nil {
			return err
		}
		return errors.Join(o.fillFiles(ctx, w, f, files, kind, env.Numerics), files.Close())
	})
}

// source opens the folder. tmp is the directory for temporary files.
func (f *Folder) source(env Env) (src *archive.Source, tmp string, err error) {
	cache, err := env.cache()
	if err != nil {
		return nil, "", err
	}
	if src, err = archive.Open(env.at(f.Path)); err != nil {
		return nil, "", err
	}
	src.Tidy = numerics.Of(env.Numerics) > numerics.Released
	if err := src.Check(); err != nil { // before all of it is read
		return nil, "", errors.Join(err, src.Close())
	}
	return src, filepath.Join(cache, "decoded"), nil
}

// labels gives each folder below d that is called like a class of the model to that class, and finds the parts.
func (o *Other) labels(d *folder, r role, c *classFinder) {
	for _, sub := range d.below {
		class := c.class(sub.name)
		if class < 0 {
			of, _ := roleOf(sub.name)
			o.labels(sub, cmp.Or(of, r), c)
			continue
		}
		sub.take(cmp.Or(r, trainRole), class)
		for _, below := range sub.below { // CLASS/test/FILE
			if of, _ := roleOf(below.name); of != noRole {
				below.take(of, class)
			}
		}
	}
}

func (o *Other) fillFiles(ctx context.Context, w *setWriter, f *Folder, files *archive.Files, kind fileKind, version int) error {
	samples, err := kind.samples(ctx, files, version)
	if err != nil {
		return err
	}
	root, of := folderTree(files, samples)
	c := newClassFinder(o.Like)
	o.labels(root, noRole, c)
	// The part counts only if the data have it.
	wanted := map[string]role{"train": trainRole, "validation": validationRole, "test": testRole}[o.Part]
	there := false
	for _, d := range of {
		there = there || d.role == wanted
	}
	var leaves []leaf
	for i, m := range samples {
		switch d := of[i]; {
		case there && d.role != wanted && d.role != noRole:
		case d.role == noRole:
			c.unknown[d.name]++
		default:
			leaves = append(leaves, leaf{Member: m, id: uint64(i), class: d.class})
			c.counts[d.class]++
		}
	}
	if err := c.report(w); err != nil {
		return fmt.Errorf("%s: %w", files.Path, err)
	}
	return o.pack(ctx, w, f, files, leaves)
}

// pack converts the files to samples.
func (o *Other) pack(ctx context.Context, w *setWriter, f *Folder, files *archive.Files, leaves []leaf) error {
	steps := o.Like.Preprocess
	meta, limit := packMeta{inTokens, o.info()}, int64(maxText)
	if steps.Image != nil {
		meta.Encoding, limit = inBytes, maxImageFile
		if steps.Image.Levels != 0 {
			meta.Encoding = inFloats
		}
	}
	p, err := w.part(meta)
	if err != nil {
		return err
	}
	bad := failures{skip: f.OnBroken == "skip", total: len(leaves)}
	type sample struct {
		pixels []byte
		deep   []float32 // in place of pixels, for 16-bit gray
		words  []int32
		err    error
	}
	err = inOrder(ctx, len(leaves), func(i int) (s sample, _ error) {
		file, err := files.Read(leaves[i].Member, limit)
		if err != nil {
			return sample{err: err}, nil
		}
		if steps.Image != nil {
			err = w.pictures.decode(ctx, file, func() (err error) {
				if steps.Image.Levels == 0 {
					s.pixels, err = imageFile(steps.Image, file)
					return err
				}
				s.deep = make([]float32, steps.Image.Len())
				return decodeDeep(*steps.Image, file, s.deep)
			})
		} else if text, e := steps.decode(file); e == nil {
			s.words = textRow(steps.Text, text)
		} else {
			err = e
		}
		if err != nil {
			s.err = fmt.Errorf("%s: %w", files.Title(leaves[i].Member), err)
		}
		return s, nil
	}, func(i int, s sample) error {
		w.progress(i+1, len(leaves))
		class := float32(leaves[i].class)
		switch {
		case s.err != nil:
			bad.note(s.err)
			return nil
		case s.deep != nil:
			return p.addFloats(leaves[i].id, s.deep, class)
		case s.pixels != nil:
			return p.addBytes(leaves[i].id, s.pixels, class)
		}
		return p.addTokens(leaves[i].id, s.words, class)
	})
	if err != nil {
		return err
	}
	w.skip(&bad)
	return bad.err(w.least())
}
