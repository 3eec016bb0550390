package dataset

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/archive"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/format/field"
)

// Folder has the fields of the kinds that read a folder for each class:
//
//	CLASS/FILE, or train/CLASS/FILE and test/CLASS/FILE
//
// in a directory, or in a tar, tar.gz or zip. If everything is inside of one more
// directory, that one is skipped. The folders of the parts may have other usual names, in
// any case, such as Training, valid or dev; a folder for validation gives the validation
// samples. Classes are numbered in the order of their names. Files in folders below that of
// a class belong to the class. Hidden files and those that systems leave behind are ignored;
// other files that are not used are reported. Links to files are followed in a
// directory. Any other link that may hide a sample or a class is an error, and so is a
// class of the test set without training samples.
//
// The id of a sample is the number of its file in the order of names: first training files,
// then those for validation, then those to test.
type Folder struct {
	Path      string   `yaml:"path" json:"-"`                // the directory or archive
	Classes   []string `yaml:"classes" json:"classes"`       // names of the folders to read, from class 0 on; by default all, sorted
	Shuffle   uint64   `yaml:"shuffle" json:"shuffle"`       // number that the order of the samples is derived from, before any split; 0 keeps the order of names
	TestSplit float64  `yaml:"test_split" json:"test_split"` // share of the samples, from the end, that becomes the test set
	OnBroken  string   `yaml:"on_broken" json:"on_broken"`   // what a file that can't be decoded does: "fail", or "skip" the file
}

// folderDefaults returns the defaults of all kinds.
func folderDefaults() Folder { return Folder{Shuffle: 1, OnBroken: "fail"} }

// folderSource describes the path of a folder for errors.
const folderSource = "a directory, or a tar, tar.gz or zip"

func (f *Folder) check() error {
	var errs []error
	for i, c := range f.Classes {
		name := fmt.Sprintf("classes[%d]", i)
		errs = append(errs, field.Check(c != "" && !strings.Contains(c, "/"), name, c, "the name of a folder"),
			field.Check(!slices.Contains(f.Classes[:i], c), name, c, "each class once"))
	}
	return errors.Join(append(errs,
		field.Check(len(f.Classes) != 1, "classes", f.Classes, "at least 2, or none for all folders"),
		checkSplit(f.TestSplit), checkBroken(f.OnBroken))...)
}

func checkSplit(split float64) error {
	return field.Check(split >= 0 && split < 1, "test_split", split, "0 for none, or a fraction below 1")
}

func checkBroken(value string) error { return field.OneOf("on_broken", value, "fail", "skip") }

// decode opens the folder, unless its samples are in the cache, and calls fill to pack them.
func (f *Folder) decode(ctx context.Context, env Env, spec Spec, kind fileKind, fill func(context.Context, *setWriter, *tree) error) (train, test Dataset, err error) {
	src, tmp, err := f.source(env)
	if err != nil {
		return nil, nil, err
	}
	defer src.Close() // only read from
	digest, err := src.Digest(ctx)
	if err != nil {
		return nil, nil, err
	}
	return decodeOnce(ctx, env, spec, digest, func(ctx context.Context, w *setWriter) error {
		files, err := src.List(ctx, tmp)
		if err != nil {
			return err
		}
		t, err := f.tree(ctx, files, kind, env.Numerics)
		if err == nil {
			w.set.Notes, w.set.Unused, w.heldFrom = t.notes, t.unused, t.heldFrom
			err = fill(ctx, w, t)
		}
		return errors.Join(err, files.Close())
	})
}

// fileKind says which files are samples.
type fileKind struct {
	noun       string   // what messages call them
	extensions []string // in lower case
	released   []string // likewise, of the first release
	// look returns whether a file is a sample, and if not, what it is instead; nil goes by the extension alone.
	look func(name string, head []byte) look
}

// tree has the files of a folder by part and class.
type tree struct {
	files       *archive.Files
	classes     []string
	train, test []leaf // in the order of the samples; test may be empty
	numerics    int    // version of the rules by which they were read
	heldFrom    uint64 // the samples of train from this id on are for validation; 0 for none
	notes       []Note
	unused      []unused
}

// leaf is the file of one sample.
type leaf struct {
	archive.Member
	id    uint64
	class int
	deep  bool // as in look
}

// tree finds the parts and classes of the files of a kind.
func (f *Folder) tree(ctx context.Context, files *archive.Files, kind fileKind, version int) (*tree, error) {
	if version = numerics.Reading(version); version == numerics.Released {
		return f.releasedTree(files, kind.released)
	}
	samples, deep, others, err := kind.choose(ctx, files)
	if err != nil {
		return nil, err
	}
	root, of := folderTree(files, samples)
	l := &layout{files: files, noun: kind.noun, chosen: f.Classes, others: others}
	if err := l.arrange(root); err != nil {
		return nil, err
	}
	t := &tree{files: files, classes: l.classes, notes: l.notes, unused: append(l.unused, others.unused()...), numerics: version}
	parts := map[role][]leaf{}
	for i, m := range samples {
		if r := of[i].role; r != noRole {
			parts[r] = append(parts[r], leaf{m, 0, of[i].class, deep[i]})
		}
	}
	id := uint64(0)
	for _, r := range []role{trainRole, validationRole, testRole} {
		for i := range parts[r] {
			parts[r][i].id = id
			id++
		}
	}
	t.train, t.test = parts[trainRole], parts[testRole]
	if err := f.order(t); err != nil {
		return nil, err
	}
	if held := parts[validationRole]; held != nil {
		t.heldFrom = held[0].id
		permute(f.Shuffle, held)
		t.train = append(t.train, held...)
	}
	return t, nil
}

// samplesOf returns the files with one of the extensions.
func samplesOf(files *archive.Files, extensions []string) ([]archive.Member, error) {
	members := slices.DeleteFunc(slices.Clone(files.Members), func(m archive.Member) bool {
		return !slices.Contains(extensions, strings.ToLower(path.Ext(m.Name)))
	})
	if len(members) == 0 {
		return nil, fmt.Errorf("%s: none of its %d files is called %s", files.Path, len(files.Members), "*"+strings.Join(extensions, ", *"))
	}
	return members, checkLinks(files, extensions)
}

// releasedTree is tree by the rules of the first release.
func (f *Folder) releasedTree(files *archive.Files, extensions []string) (*tree, error) {
	members, err := samplesOf(files, extensions)
	if err != nil {
		return nil, err
	}
	root := commonRoot(members)
	trainAt, testAt := parts(members, root)
	t := &tree{files: files, classes: f.Classes}
	if t.classes == nil {
		t.classes = folders(files, members, trainAt)
	}
	if len(t.classes) < 2 {
		return nil, fmt.Errorf("%s: classes %q, want a folder for each of at least 2", files.Path, t.classes)
	}
	if t.train, err = t.leaves(members, trainAt, 0); err != nil {
		return nil, err
	}
	if testAt != "" {
		if f.Classes == nil {
			err = t.checkTest(folders(files, members, testAt), testAt, trainAt)
		}
		if err == nil {
			t.test, err = t.leaves(members, testAt, uint64(len(t.train)))
		}
	}
	if err != nil {
		return nil, err
	}
	return t, f.order(t)
}

// checkLinks returns an error for links that are not followed and could lead to samples or
// folders of samples, which would be missing without notice.
func checkLinks(files *archive.Files, extensions []string) error {
	for _, name := range files.Links {
		if ext := strings.ToLower(path.Ext(name)); ext == "" || slices.Contains(extensions, ext) {
			return fmt.Errorf("%s: %s is a link that is not followed (want the files in its place)", files.Path, name)
		}
	}
	return nil
}

// checkTest checks that the classes of the test set are in the training set.
func (t *tree) checkTest(names []string, testAt, trainAt string) error {
	for _, name := range names {
		if !slices.Contains(t.classes, name) {
			return fmt.Errorf("%s: %s is not a class of %s (want one of %s)", t.files.Path, testAt+name, trainAt, someOf(t.classes))
		}
	}
	return nil
}

// commonRoot returns the directory that all files are in, with a slash at the end, or "".
func commonRoot(members []archive.Member) string {
	root := ""
	for {
		first, _, deep := strings.Cut(members[0].Name[len(root):], "/")
		next := root + first + "/"
		for _, m := range members {
			// A directory that has files itself is a class.
			rest, in := strings.CutPrefix(m.Name, next)
			deep = deep && in && strings.Contains(rest, "/")
		}
		if !deep || first == "train" {
			return root
		}
		root = next
	}
}

// parts returns the directories of both parts; testAt is "" if there is no test set.
func parts(members []archive.Member, root string) (trainAt, testAt string) {
	holds := func(dir string) bool {
		return slices.ContainsFunc(members, func(m archive.Member) bool { return strings.HasPrefix(m.Name, root+dir+"/") })
	}
	if !holds("train") {
		return root, ""
	}
	for _, name := range []string{"test", "validation", "val"} {
		if holds(name) {
			return root + "train/", root + name + "/"
		}
	}
	return root + "train/", ""
}

// folders returns the names of the directories directly below dir.
func folders(files *archive.Files, members []archive.Member, dir string) []string {
	var names []string
	for _, d := range files.Dirs {
		if name, in := strings.CutPrefix(d, dir); in && name != "" && !strings.Contains(name, "/") {
			names = append(names, name)
		}
	}
	for _, m := range members {
		if name, _, in := strings.Cut(strings.TrimPrefix(m.Name, dir), "/"); in && strings.HasPrefix(m.Name, dir) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// leaves returns the files of one part, with ids from first on.
func (t *tree) leaves(members []archive.Member, dir string, first uint64) ([]leaf, error) {
	var out []leaf
	count := make([]int, len(t.classes))
	classes := placesOf(t.classes)
	for _, m := range members {
		rest, in := strings.CutPrefix(m.Name, dir)
		name, _, deep := strings.Cut(rest, "/")
		class, known := classes[name]
		if in && deep && known {
			out = append(out, leaf{m, first + uint64(len(out)), class, false})
			count[class]++
		}
	}
	for class, n := range count {
		if n == 0 {
			return nil, fmt.Errorf("%s: class folder %s is empty, or has only files with other extensions", t.files.Path, dir+t.classes[class])
		}
	}
	return out, nil
}

// placesOf returns the index of each name.
func placesOf(names []string) map[string]int {
	at := make(map[string]int, len(names))
	for i, name := range names {
		at[name] = i
	}
	return at
}

// someOf lists the first 20 names for an error, shortened.
func someOf(names []string) string {
	shown := make([]string, 0, 21)
	for _, name := range names[:min(len(names), 20)] {
		shown = append(shown, short(name))
	}
	if len(names) > 20 {
		shown = append(shown, fmt.Sprintf("… (%d in all)", len(names)))
	}
	return strings.Join(shown, ", ")
}

// short returns at most the beginning of a value, for an error.
func short(s string) string {
	const most = 60
	if len(s) <= most {
		return s
	}
	return fmt.Sprintf("%s… (%d bytes)", strings.ToValidUTF8(s[:most], ""), len(s))
}

// order shuffles the samples and splits off the test set.
func (f *Folder) order(t *tree) error {
	if f.TestSplit > 0 && t.test != nil {
		return fmt.Errorf("%s: there is a test set (want test_split: 0)", t.files.Path)
	}
	permute(f.Shuffle, t.train)
	permute(f.Shuffle, t.test)
	cut, err := cutAt(len(t.train), f.TestSplit)
	if err == nil && cut < len(t.train) {
		t.train, t.test = t.train[:cut], t.train[cut:]
	}
	return err
}

// cutAt returns how many of n samples are training samples.
func cutAt(n int, testSplit float64) (int, error) {
	cut := n - int(float64(float64(n)*testSplit))
	if cut == 0 || testSplit > 0 && cut == n {
		return 0, fmt.Errorf("test_split: %v leaves %d of %d samples to train on", testSplit, cut, n)
	}
	return cut, nil
}
