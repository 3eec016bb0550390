// Package folder assigns the files of a directory or archive to classes and splits by the names of their folders. It reads only
// the first bytes of a file, to detect its format.
package folder

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/split"
)

// Options are the fields of the same names in dataset.Folder and dataset.Env.
type Options struct {
	Classes   []string
	Shuffle   uint64
	TestSplit float64
	Numerics  int
}

// Tree holds the files of a folder by split and class.
type Tree struct {
	Files          *archive.Files
	Classes        []string
	Train, Test    []Sample // in sample order; the test set may be empty
	ValidationFrom uint64   // training samples from this ID onward are the validation set; 0 for none
	Notes          diag.Log
	Unused         []diag.Unused
}

// Sample is the file of one sample.
type Sample struct {
	archive.Member
	ID    uint64
	Class int
	Deep  bool // it may be a 16-bit grayscale image
}

// Scan assigns the files of a kind to splits and classes.
func Scan(ctx context.Context, files *archive.Files, kind Kind, f Options) (*Tree, error) {
	if numerics.PlainFolders.In(f.Numerics) {
		return f.scanNumerics2(files, kind.Extensions2)
	}
	samples, deep, others, err := kind.choose(ctx, files)
	if err != nil {
		return nil, err
	}
	spell := spelling(f.Numerics)
	root, of := dirTree(files, samples, spell)
	l := &layout{files: files, noun: kind.Noun, chosen: slices.Clone(f.Classes), others: others, numerics: f.Numerics}
	for i, name := range l.chosen {
		l.chosen[i] = spell(name)
	}
	if err := l.arrange(root); err != nil {
		return nil, err
	}
	root.markUsed()
	l.report(root)
	t := &Tree{Files: files, Classes: l.classes, Notes: l.notes, Unused: append(l.unused, others.unused()...)}
	parts := map[split.Split][]Sample{}
	for i, m := range samples {
		if r := of[i].role; r != split.None {
			parts[r] = append(parts[r], Sample{m, 0, of[i].class, deep[i]})
		}
	}
	id := uint64(0)
	for _, r := range []split.Split{split.Train, split.Validation, split.Test} {
		for i := range parts[r] {
			parts[r][i].ID = id
			id++
		}
	}
	t.Train, t.Test = parts[split.Train], parts[split.Test]
	if err := f.order(t); err != nil {
		return nil, err
	}
	if held := parts[split.Validation]; held != nil {
		t.ValidationFrom = held[0].ID
		split.Shuffle(f.Shuffle, held)
		t.Train = append(t.Train, held...)
	}
	return t, nil
}

// order shuffles the samples and splits off the test set.
func (f *Options) order(t *Tree) error {
	if f.TestSplit > 0 && t.Test != nil {
		return fmt.Errorf("%s: the data already has a test set (set test_split: 0)", t.Files.Path)
	}
	split.Shuffle(f.Shuffle, t.Train)
	split.Shuffle(f.Shuffle, t.Test)
	cut, err := split.TrainSize(len(t.Train), f.TestSplit)
	if err == nil && cut < len(t.Train) {
		// Appending the validation set must not overwrite the test set.
		t.Train, t.Test = t.Train[:cut:cut], t.Train[cut:]
	}
	return err
}

// Match labels evaluation samples by the folders that are named after the classes in c, and counts them there. If the data has
// the split "train", "validation" or "test" that part names, it returns only that split. A sample's ID is its index in samples.
func Match(files *archive.Files, samples []archive.Member, part string, c *match.Classes) (leaves []Sample) {
	root, of := dirTree(files, samples, func(name string) string { return name }) // c.Find accepts both forms
	root.label(split.None, c)
	wanted, _ := split.Of(part)
	there := slices.ContainsFunc(of, func(d *dir) bool { return d.role == wanted })
	for i, m := range samples {
		switch d := of[i]; {
		case there && d.role != wanted && d.role != split.None:
		case there && d.role == split.None && d.within != wanted && d.within != split.None:
		case d.role == split.None:
			c.Unknown[d.name]++
		default:
			leaves = append(leaves, Sample{Member: m, ID: uint64(i), Class: d.class})
			c.Counts[d.class]++
		}
	}
	return leaves
}

// label assigns each folder below d that is named after a class of the model to that class, and finds the splits.
func (d *dir) label(r split.Split, c *match.Classes) {
	d.within = r
	for _, sub := range d.below {
		class := c.Find(sub.name)
		if class < 0 {
			of, _ := split.Of(sub.name)
			sub.label(cmp.Or(of, r), c)
			continue
		}
		sub.assign(cmp.Or(r, split.Train), class)
		for _, below := range sub.below { // CLASS/test/FILE
			if of, _ := split.Of(below.name); of != split.None {
				below.assign(of, class)
			}
		}
	}
}
