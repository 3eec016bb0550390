package dataset

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/access"
	"github.com/dlnode/dlnode/internal/data/pack"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Packed reads a dataset that was created with the "dlnode data pack" command. The dataset can be stored in a directory, on a web
// server or in S3-compatible object storage.
type Packed struct {
	Path string `yaml:"path" json:"-"` // a directory, an http or https URL, or s3://BUCKET/PREFIX
}

// Kind returns "packed".
func (*Packed) Kind() string { return "packed" }

func (p *Packed) descriptor() descriptor {
	return descriptor{Description: Description{Path: p.Path}, open: p.open, mayHoldOut: true}
}

// Validate implements [Spec].
func (p *Packed) Validate() error { return field.Given("path", p.Path, "a directory or a URL") }

func (p *Packed) open(ctx context.Context, env Env) (train, test Dataset, err error) {
	if scheme, _, ok := strings.Cut(p.Path, "://"); !ok || !slices.Contains([]string{"https", "http", "s3"}, scheme) {
		return openSet(env.at(p.Path))
	}
	if env.Offline {
		return nil, nil, fmt.Errorf("%s: %w", urls.HideSecrets(p.Path), ErrOffline)
	}
	src, err := env.remote(p.Path)
	if err != nil {
		return nil, nil, err
	}
	text, err := src.Whole(ctx, manifestName, maxManifestBytes, checkManifest)
	if err != nil {
		return nil, nil, fmt.Errorf("%v/%s: %w", src, manifestName, err)
	}
	var guard *access.Guard
	if urls.IsBucket(p.Path) {
		guard = newPackedGuard(env.log())
	}
	return openRemote(ctx, env, src, guard, text, func(name string, _ manifestPart) string { return name })
}

// rejectURLs returns an error if a path of the spec's data is a URL, which only [Packed] reads.
func rejectURLs(spec Spec) error {
	if _, packed := spec.(*Packed); packed {
		return nil
	}
	v := reflect.ValueOf(spec).Elem()
	for _, f := range reflect.VisibleFields(v.Type()) {
		name, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		isPath := f.Tag.Get("json") == "-" && name != "tokenizer" // paths are not part of a job's canonical form
		if isPath && strings.Contains(v.FieldByIndex(f.Index).String(), "://") {
			return urls.NotPacked(name)
		}
	}
	return nil
}

// isTableURL reports whether text is a URL whose path ends like the name of a table.
func isTableURL(text string) bool {
	path, _, _ := strings.Cut(text, "?")
	return strings.Contains(path, "://") && source.HasRecords(path)
}

// remote returns the source of the packed data at a URL.
func (env Env) remote(url string) (Source, error) {
	if !strings.HasPrefix(url, "s3://") {
		return &pack.HTTP{Base: url}, nil
	}
	if env.Buckets == nil {
		return nil, fmt.Errorf("%s: cannot read from object storage because Env.Buckets is nil", url)
	}
	return env.Buckets(url)
}

// openRemote opens the packed dataset in src whose manifest is text. at returns the directory of a split in src.
// guard may be nil.
func openRemote(
	ctx context.Context, env Env, src pack.Source, guard *access.Guard, text []byte,
	at func(name string, p manifestPart) string,
) (train, test Dataset, err error) {
	s, err := decodeManifest(text)
	if err != nil {
		return nil, nil, fmt.Errorf("%v/%s: %w", src, manifestName, err)
	}
	if s.Table != nil {
		return nil, nil, fmt.Errorf("%v/%s does not describe packed data", src, manifestName)
	}
	keep, err := env.keep(s)
	if err != nil {
		return nil, nil, err
	}
	s.dir, s.remote = keep(s.Train).Dir, src
	return s.open(func(name string, want manifestPart) (*packed, error) {
		part := pack.Sub(src, at(name, want))
		if guard != nil {
			part = guardedSource{part, guard, want.Index.String()}
		}
		r, err := pack.OpenFrom(ctx, part, want.Index, keep(want))
		if err != nil {
			return nil, err
		}
		d, err := checkPart(r, part.String(), want)
		if err == nil {
			d.remote, d.guard = true, guard
		}
		return d, err
	})
}

// permOfPack returns the permissions of a directory to which the data of a spec is packed.
func permOfPack(spec Spec, env Env, dir string) fs.FileMode {
	if table, ok := spec.(*CSV); ok && len(table.Pictures) > 0 { // its images may be anywhere
		return files.Private
	}
	sources := trait.Paths(spec)
	if env.Packed != "" {
		sources = []string{env.Packed}
	}
	return files.PermOfCopy(dir, mapped(sources, env.at)...)
}

// Pack writes a dataset to a new directory, which [Packed] can read. Values, IDs and fingerprints are preserved.
// Other users can read the directory only if they can read the files of the dataset.
func Pack(ctx context.Context, spec Spec, env Env, dir string) error {
	if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(fmt.Errorf("%s already exists (specify a new directory)", dir), err)
	}
	if isInPlace(spec) {
		return errors.New("the table is read in place, and so needs no packing (to pack it, remove in_place)")
	}
	train, test, err := Open(ctx, spec, env)
	if err != nil {
		return err
	}
	defer Close(train, test) // only read from
	return writeSet(spec, dir, permOfPack(spec, env, dir), "packing", env, func(w *setWriter) error {
		w.manifest.describe(train)
		if err := w.copyKeys(ctx, train); err != nil {
			return err
		}
		all := splits(train, test)
		metas := make([]packMeta, len(all))
		records := make([]pack.Records, len(all))
		done := 0
		total := 0
		for k, d := range all {
			metas[k], records[k] = packedForm(d)
			total += len(records[k].IDs)
		}
		if err := w.reserve(metas[0], total); err != nil {
			return err
		}
		for k, from := range records {
			p, err := w.part(metas[k])
			if err != nil {
				return err
			}
			p.Weigh(from.Weights)
			record := make([]byte, p.size)
			for i, id := range from.IDs {
				if d, ok := all[k].(*packed); ok {
					record = record[:d.r.PayloadLen(i)]
				}
				if err = from.Payload(i, record); err == nil {
					err = p.add(id, record)
				}
				if err = errors.Join(err, ctx.Err()); err != nil {
					return fmt.Errorf("sample %d: %w", i, err)
				}
				done++
				w.progress(done, total)
			}
		}
		return nil
	})
}

// splits returns the training set and, if there is one, the test set.
func splits(train, test Dataset) []Dataset {
	return slices.DeleteFunc([]Dataset{train, test}, func(d Dataset) bool { return d == nil })
}

// packedForm returns the records of d as a pack stores them, without their Meta. Their Payload is safe for concurrent use unless d is packed.
func packedForm(d Dataset) (meta packMeta, r pack.Records) {
	meta, n, id := packMeta{Encoding: inFloats, Info: d.Info()}, d.Len(), d.ID
	switch d := d.(type) {
	case *packed:
		meta, n, id = d.packMeta, d.r.Index().Records, d.r.ID
		record := make([]byte, d.r.RecordLen())
		r.Payload = func(i int, dst []byte) error {
			payload, err := d.r.Read(i, record)
			copy(dst, payload)
			return err
		}
	case *arraySamples:
		meta, r.Payloads = d.meta, d.payloads
		r.Payload = func(i int, dst []byte) error { return d.payloads(i, [][]byte{dst}) }
	case *byteImages:
		meta.Encoding, r.Payload = inBytes, func(i int, dst []byte) error {
			copy(appendFloats(dst[:0], float32(d.labels[i]))[4:len(dst)], d.image(i))
			return nil
		}
	default:
		width := meta.Info.InputLen()
		samples := sync.Pool{New: func() any { return new(make([]float32, meta.Info.Target+width)) }}
		r.Payload = func(i int, dst []byte) error {
			s := samples.Get().(*[]float32) // y, then x
			defer samples.Put(s)
			id, err := d.Read(i, (*s)[meta.Info.Target:], (*s)[:meta.Info.Target])
			if err == nil && id != d.ID(i) {
				err = fmt.Errorf("sample %d has id %d, but the index lists id %d", i, id, d.ID(i))
			}
			appendFloats(dst[:0], *s...)
			return err
		}
	}
	w := Weights(d)
	r.IDs = make([]uint64, 0, n)
	for i := range n {
		r.IDs = append(r.IDs, id(i))
		if w != nil {
			r.Weights = append(r.Weights, w.Weight(i))
		}
	}
	return meta, r
}

// Verify checks the checksums and fingerprints of a packed dataset. It returns the total number of training and test samples.
func Verify(ctx context.Context, dir string, env Env) (samples int, err error) {
	train, test, err := (&Packed{Path: dir}).open(ctx, env)
	if err != nil {
		return 0, err
	}
	_, err = manifestOf(train).readKeys(ctx)
	for _, d := range mapped(splits(train, test), packedBelow) {
		samples += d.Len()
		err = errors.Join(err, d.verify(ctx, func(done, total int64) {
			env.report(Progress{Doing: "checking", File: manifestOf(train).Kind, Done: done, Total: total})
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
	if err == nil && print != d.digest {
		err = fmt.Errorf("the fingerprint of the content is %x, expected %x according to %s", print, d.digest, manifestName)
	}
	return err
}

// openReplacement opens packed data in place of the files of a spec. It must have been packed from the same spec, except for
// paths.
func openReplacement(ctx context.Context, spec Spec, env Env) (train, test Dataset, err error) {
	if train, test, err = (&Packed{Path: env.Packed}).open(ctx, env); err != nil {
		if isTableURL(env.Packed) {
			err = urls.NotPacked("--data")
		}
		return nil, nil, err
	}
	err = manifestOf(train).sameAs(spec)
	regression := followsLoss(spec, env.Numerics) && env.Target == "number"
	if err == nil && regression && train.Info().Classes > 2 {
		err = errors.New("it was packed for classification, but the loss is a regression loss (pack it again from the job file)")
	}
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("%s: %w", env.Packed, err), Close(train, test))
	}
	oncePackedWithoutKeys := slices.Contains(strings.Fields("csv text_csv chats image_folder text_folder npz"), spec.Kind())
	if oncePackedWithoutKeys && manifestOf(train).Keys == nil && !numerics.SplitByPosition.In(env.Numerics) {
		env.log().Warn("the data was packed by an earlier release, and is split differently than its files; pack it again for new runs", "path", env.Packed)
	}
	return train, test, nil
}

// Remote reports whether samples are downloaded on demand, from a web server, another node, or the parts of a table.
func Remote(d Dataset) bool {
	p := packedBelow(d)
	return p != nil && p.remote || inPlaceBelow(d) != nil
}

// RemoteBytes returns the size of what [Fetch] downloads into an empty cache.
func RemoteBytes(d Dataset) int64 {
	if t := inPlaceBelow(d); t != nil {
		return t.rows.Set.Bytes()
	}
	if !Remote(d) {
		return 0
	}
	return packedBelow(d).r.Bytes()
}

// Fetch downloads all samples of a [Remote] dataset into its cache, so that it no longer needs its source. Samples can be read
// meanwhile. Fetch fails at once if the cache is too small, and does nothing for other datasets.
func Fetch(ctx context.Context, d Dataset) error {
	if t := inPlaceBelow(d); t != nil {
		return t.rows.Set.LoadAll(ctx)
	}
	if !Remote(d) {
		return nil
	}
	p := packedBelow(d)
	if err := p.r.Fetch(ctx); err != nil {
		return err
	}
	_, err := p.set.readKeys(ctx)
	return err
}
