package dataset

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/dlnode/dlnode/dataset/pack"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Packed reads what dlnode data pack has written, from a directory, a web server or a bucket.
type Packed struct {
	Path string `yaml:"path" json:"-"` // the directory, its http or https URL, or its address in a bucket, s3://BUCKET/PREFIX
}

// Kind returns "packed".
func (*Packed) Kind() string { return "packed" }

// Validate implements [Spec].
func (p *Packed) Validate() error { return field.Given("path", p.Path, "a directory or a URL") }

func (p *Packed) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	tr, te, _, err := p.openSet(ctx, env)
	return asDatasets(tr, te, err)
}

func (p *Packed) openSet(ctx context.Context, env Env) (train, test *packed, s *set, err error) {
	if scheme, _, ok := strings.Cut(p.Path, "://"); !ok || scheme != "https" && scheme != "http" && scheme != "s3" {
		return openSet(env.at(p.Path))
	}
	if env.Offline {
		return nil, nil, nil, fmt.Errorf("%s: %w", p.Path, ErrOffline)
	}
	src, err := env.remote(p.Path)
	if err != nil {
		return nil, nil, nil, err
	}
	text, err := src.Whole(ctx, setName, maxSetBytes, anySet)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("%v/%s: %w", src, setName, err)
	}
	return openRemote(ctx, env, src, text, func(name string, _ setPart) string { return name })
}

// remote returns the source of the packed data at a URL.
func (env Env) remote(url string) (Source, error) {
	if !strings.HasPrefix(url, "s3://") {
		return &pack.HTTP{Base: url}, nil
	}
	if env.Buckets == nil {
		return nil, fmt.Errorf("%s: Env.Buckets is nil, so data can't be read from a bucket", url)
	}
	return env.Buckets(url)
}

// anySet checks that a description can be decoded.
func anySet(text []byte) error {
	_, err := decodeSet(text)
	return err
}

// openRemote opens the packed data set in src that text describes. at returns the name of a
// part's directory in src.
func openRemote(ctx context.Context, env Env, src pack.Source, text []byte, at func(name string, p setPart) string) (train, test *packed, s *set, err error) {
	if s, err = decodeSet(text); err != nil {
		return nil, nil, nil, fmt.Errorf("%v/%s: %w", src, setName, err)
	}
	keep, err := env.keep(s)
	if err != nil {
		return nil, nil, nil, err
	}
	train, test, err = both(s, func(name string, want *setPart) (*packed, error) {
		if want == nil {
			return nil, nil
		}
		part := pack.Sub(src, at(name, *want))
		r, err := pack.OpenFrom(ctx, part, want.Index, keep(*want))
		if err != nil {
			return nil, err
		}
		d, err := checkPart(r, part.String(), *want)
		if err == nil {
			d.remote = true
		}
		return d, err
	})
	return train, test, s, err
}

// Pack writes a data set to a new directory, for the kind packed. Values, ids and
// fingerprints stay the same.
func Pack(ctx context.Context, spec Spec, env Env, dir string) error {
	if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(fmt.Errorf("%s: is there already (want a new directory)", dir), err)
	}
	train, test, err := Open(ctx, spec, env)
	if err != nil {
		return err
	}
	return writeSet(spec, dir, "packing", env.Progress, func(w *setWriter) error {
		w.set.Skipped, w.set.Notes, w.set.Unused, w.set.Validation = Skipped(train), notesOf(train), unusedOf(train), HeldOut(train)
		total, done := recordsOf(train), 0
		if test != nil {
			total += recordsOf(test)
		}
		for _, d := range []Dataset{train, test} {
			if d == nil {
				continue
			}
			p, err := w.partOf(metaOf(d))
			if err != nil {
				return err
			}
			if err := p.addAll(d, func(int) error {
				done++
				w.progress(done, total)
				return ctx.Err()
			}); err != nil {
				return err
			}
		}
		return nil
	})
}

// Verify checks all checksums, values and fingerprints of a packed data set. It returns the
// number of samples in both parts.
func Verify(ctx context.Context, dir string, env Env) (samples int, err error) {
	train, test, s, err := (&Packed{Path: dir}).openSet(ctx, env)
	if err != nil {
		return 0, err
	}
	for _, d := range []*packed{train, test} {
		if d == nil {
			continue
		}
		samples += d.Len()
		err = errors.Join(err, d.verify(ctx, func(done, total int64) {
			if env.Progress != nil {
				env.Progress(Progress{Doing: "checking", File: s.Kind, Done: done, Total: total})
			}
		}), d.Close())
	}
	return samples, err
}

// verify checks the blocks, then the fingerprint.
func (d *packed) verify(ctx context.Context, progress func(done, total int64)) error {
	if err := d.r.Verify(ctx, progress); err != nil {
		return err
	}
	print, err := d.fingerprint()
	if err == nil && print != d.print {
		err = fmt.Errorf("the fingerprint of the content is %x, want %x by %s", print, d.print, setName)
	}
	return err
}

// openReplacement opens packed data instead of the sources of a spec. They must have been
// made of the same spec, but for paths.
func openReplacement(ctx context.Context, spec Spec, env Env) (train, test Dataset, err error) {
	tr, te, s, err := (&Packed{Path: env.Packed}).openSet(ctx, env)
	if err != nil {
		return nil, nil, err
	}
	err = s.sameAs(spec)
	if _, table := spec.(*CSV); table && err == nil && env.Target == "number" && tr.Info().Classes > 2 {
		err = errors.New("it was packed with classes, but the loss is one for numbers (want one packed from the job file)")
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", env.Packed, err)
		if te != nil {
			err = errors.Join(err, te.Close())
		}
		return nil, nil, errors.Join(err, tr.Close())
	}
	return asDatasets(tr, te, nil)
}

// sameAs returns an error if the set was made of another spec. Fields that are newer than
// the set have their defaults.
func (s *set) sameAs(spec Spec) error {
	if s.Kind != spec.Kind() {
		return fmt.Errorf("it holds %s, want %s", s.Kind, spec.Kind())
	}
	made, ok := NewSpec(s.Kind)
	if !ok {
		return fmt.Errorf("it holds %s, which is no kind", s.Kind)
	}
	if err := json.Unmarshal(s.Spec, made); err != nil {
		return fmt.Errorf("its spec: %w", err)
	}
	a, err := json.Marshal(made)
	if err != nil {
		return err
	}
	b, err := json.Marshal(spec)
	if err != nil {
		return err
	}
	if !bytes.Equal(a, b) {
		return fmt.Errorf("it was made by %s, want %s", a, b)
	}
	return nil
}
