package dataset

import (
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/download"
	"github.com/dlnode/dlnode/internal/data/source"
)

// CIFAR10 is Krizhevsky's CIFAR-10 dataset of small color images. It contains 50,000 training images and 10,000 test images of
// shape 32×32×3 in ten classes.
type CIFAR10 struct{}

// Kind returns "cifar10".
func (*CIFAR10) Kind() string { return "cifar10" }

// Validate returns nil.
func (*CIFAR10) Validate() error { return nil }

func (d *CIFAR10) descriptor() descriptor { return d.format().describe(cifar10()) }

func (d *CIFAR10) format() cifar {
	return cifar{spec: d, classes: 10, labels: 1, names: "batches.meta.txt",
		train: []string{"data_batch_1.bin", "data_batch_2.bin", "data_batch_3.bin", "data_batch_4.bin", "data_batch_5.bin"},
		test:  []string{"test_batch.bin"}}
}

// CIFAR100 is the CIFAR-100 dataset. It is similar to CIFAR-10, but contains 100 classes with 600 images each.
type CIFAR100 struct{}

// Kind returns "cifar100".
func (*CIFAR100) Kind() string { return "cifar100" }

// Validate returns nil.
func (*CIFAR100) Validate() error { return nil }

func (d *CIFAR100) descriptor() descriptor { return d.format().describe(cifar100()) }

func (d *CIFAR100) format() cifar {
	return cifar{spec: d, classes: 100, labels: 2, names: "fine_label_names.txt", train: []string{"train.bin"}, test: []string{"test.bin"}}
}

// cifar10 and cifar100 list the checksums of the files published by the University of Toronto.
func cifar10() Entry {
	return Entry{
		Name:       "cifar10",
		Title:      "small photos, 50,000 + 10,000 color images of 32×32, 10 classes",
		ClassNames: []string{"airplane", "automobile", "bird", "cat", "deer", "dog", "frog", "horse", "ship", "truck"},
		Files: []download.File{
			{Name: "cifar-10-binary.tar.gz", Size: 170052171, SHA256: "c4a38c50a1bc5f3a1c5537f2155ab9d68f9f25eb1ed8d9ddda3db29a59bca1dd"},
		},
		Mirrors: []string{"https://www.cs.toronto.edu/~kriz/"},
	}
}

func cifar100() Entry {
	return Entry{
		Name:  "cifar100",
		Title: "small photos, 50,000 + 10,000 color images of 32×32, 100 classes",
		Files: []download.File{
			{Name: "cifar-100-binary.tar.gz", Size: 168513733, SHA256: "58a81ae192c23a4be8b1804d68e518ed807d710a4eb253b1f2a199162a40d8ec"},
		},
		Mirrors: []string{"https://www.cs.toronto.edu/~kriz/"},
	}
}

// cifar is the binary format of both datasets. A record has one or two label bytes, of which the last is used, and three planes of
// 32×32 bytes: red, green and blue. A sample's ID is its record number, counting training records first.
type cifar struct {
	spec        Spec
	classes     int
	labels      int    // label bytes per record
	names       string // file with the class names, one per line
	train, test []string
}

const (
	cifarSide  = 32
	cifarPlane = cifarSide * cifarSide

	maxCIFARFile = 1 << 28 // bytes; the largest published file has 154 MB
)

func (c cifar) describe(e Entry) descriptor {
	return descriptor{blank: e.blank(50_000, cifarSide, cifarSide, 3), open: func(ctx context.Context, env Env) (train, test Dataset, err error) {
		dir, err := e.get(ctx, env)
		if err != nil {
			return nil, nil, err
		}
		return c.decode(ctx, env, filepath.Join(dir, e.Files[0].Name))
	}}
}

// decode opens the dataset in an archive.
func (c cifar) decode(ctx context.Context, env Env, path string) (train, test Dataset, err error) {
	src, err := source.OpenArchive(path, filepath.Dir(path), env.Numerics)
	if err != nil {
		return nil, nil, err
	}
	defer src.Close() // only read from
	read := source.Versions{}
	digest, err := src.Digest(ctx, read)
	if err != nil {
		return nil, nil, err
	}
	return decodeOnce(env, c.spec, digest, read, func(w *setWriter) error {
		return src.WithFiles(ctx, func(files *archive.Files) error { return c.fill(ctx, w, files) })
	})
}

// fill writes the training and test sets.
func (c cifar) fill(ctx context.Context, w *setWriter, files *archive.Files) error {
	title, text, err := c.file(files, c.names)
	if err != nil {
		return err
	}
	classes := strings.Fields(string(text))
	if len(classes) != c.classes {
		return fmt.Errorf("%s: found %d class names, expected %d", title, len(classes), c.classes)
	}
	meta := packMeta{Encoding: inBytes, Info: Info{
		Name: c.spec.Kind(), Input: []int{cifarSide, cifarSide, 3}, Target: 1, Classes: len(classes), ClassNames: classes,
	}}
	id := uint64(0)
	for _, names := range [][]string{c.train, c.test} {
		p, err := w.part(meta)
		if err != nil {
			return err
		}
		for _, name := range names {
			title, b, err := c.file(files, name)
			if err = errors.Join(err, ctx.Err()); err != nil {
				return err
			}
			if id, err = c.records(p, b, id); err != nil {
				return fmt.Errorf("%s: %w", title, err)
			}
		}
	}
	return nil
}

// file reads the archive member with the given base name.
func (c cifar) file(files *archive.Files, name string) (title string, b []byte, err error) {
	i := slices.IndexFunc(files.Members, func(m archive.Member) bool { return path.Base(m.Name) == name })
	if i < 0 {
		return "", nil, fmt.Errorf("%s: %s is missing", files.Path, name)
	}
	b, err = files.Read(files.Members[i], maxCIFARFile)
	return files.Title(files.Members[i]), b, err
}

// records adds the records of one file and returns the next ID.
func (c cifar) records(p *part, b []byte, id uint64) (uint64, error) {
	size := c.labels + 3*cifarPlane
	if left := len(b) % size; len(b) == 0 || left != 0 {
		return id, fmt.Errorf("offset %d: incomplete record of %d bytes, expected %d", len(b)-left, left, size)
	}
	x := make([]byte, 3*cifarPlane)
	for i := range len(b) / size {
		rec := b[i*size : (i+1)*size]
		planes := rec[c.labels:]
		for j := range cifarPlane {
			x[3*j], x[3*j+1], x[3*j+2] = planes[j], planes[cifarPlane+j], planes[2*cifarPlane+j]
		}
		if err := p.addBytes(id, x, float32(rec[c.labels-1])); err != nil {
			return id, fmt.Errorf("record %d (offset %d): %w", i, i*size+c.labels-1, err)
		}
		id++
	}
	return id, nil
}
