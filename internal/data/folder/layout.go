package folder

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/archive"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/unicode15"
)

// layout assigns folders to classes and splits. It recognizes these layouts:
//
//	CLASS/FILE
//	train/CLASS/FILE, validation/CLASS/FILE, test/CLASS/FILE
//	CLASS/FILE,       validation/CLASS/FILE, test/CLASS/FILE
//	CLASS/train/FILE, CLASS/validation/FILE, CLASS/test/FILE
type layout struct {
	files    *archive.Files
	noun     string   // "images" or "texts"
	chosen   []string // classes listed by the user; may be nil
	classes  []string
	numerics int
	others   otherFiles // files that are not samples
	notes    diag.Log
	unused   []diag.Unused
}

// dir is a directory with its samples.
type dir struct {
	name   string
	path   string // relative to the source, with a trailing slash; "" for the root
	below  []*dir
	byName map[string]*dir
	here   int    // samples directly in it
	all    int    // samples in it and below
	first  string // the first of them

	role  split.Split // split of its samples; none if they are unused
	class int
	used  bool // samples in it or below are used

	within split.Split // for evaluation, the split that contains a folder which is no class of the model
}

// spelling returns the function that gives names of folders their form in a numerics version. macOS may store an accent
// as a separate character (NFD), whereas keyboards and other systems compose it with its letter (NFC).
func spelling(version int) func(string) string {
	if numerics.DecomposedClasses.In(version) {
		return func(name string) string { return name }
	}
	return unicode15.NFC
}

// dirTree returns the directory tree and the folder of each sample. spell is the result of spelling.
func dirTree(files *archive.Files, samples []archive.Member, spell func(string) string) (root *dir, of []*dir) {
	root = &dir{}
	of = make([]*dir, len(samples))
	for i, m := range samples {
		dir := path.Dir(m.Name)
		if i > 0 && path.Dir(samples[i-1].Name) == dir {
			of[i] = of[i-1]
		} else {
			of[i] = root.at(spell(dir))
		}
		of[i].here++
		if of[i].first == "" {
			of[i].first = m.Name
		}
	}
	for _, d := range files.Dirs {
		root.at(spell(d))
	}
	root.count()
	return root, of
}

// at returns the folder at a path relative to d, creating it if necessary.
func (d *dir) at(name string) *dir {
	if name == "." {
		return d
	}
	for part := range strings.SplitSeq(name, "/") {
		next := d.byName[part]
		if next == nil {
			next = &dir{name: part, path: d.path + part + "/"}
			if d.byName == nil {
				d.byName = map[string]*dir{}
			}
			d.byName[part] = next
			d.below = append(d.below, next)
		}
		d = next
	}
	return d
}

// count adds up the samples below each folder and sorts the folders.
func (d *dir) count() {
	d.all = d.here
	slices.SortFunc(d.below, func(a, b *dir) int { return strings.Compare(a.name, b.name) })
	for _, sub := range d.below {
		sub.count()
		d.all += sub.all
		if d.first == "" {
			d.first = sub.first
		}
	}
}

// only returns the subfolder of d that has samples, if there is exactly one and it has samples in subfolders of its own.
func (d *dir) only() *dir {
	var found *dir
	for _, sub := range d.below {
		switch {
		case sub.all == 0:
		case found != nil || sub.all == sub.here:
			return nil
		default:
			found = sub
		}
	}
	return found
}

// assign assigns the samples in and below a folder to a split and a class.
func (d *dir) assign(r split.Split, class int) {
	d.role, d.class, d.used = r, class, true
	for _, sub := range d.below {
		sub.assign(r, class)
	}
}

func (l *layout) named(name string) bool { return slices.Contains(l.chosen, name) }

func (l *layout) fail(format string, args ...any) error {
	return fmt.Errorf("%s: %w", l.files.Path, fmt.Errorf(format, args...))
}

// arrange assigns a split and a class to each folder below top.
func (l *layout) arrange(top *dir) error {
	for {
		p, err := l.splits(top)
		if err != nil {
			return err
		}
		if p != nil {
			return l.arrangeSplits(p)
		}
		next := top.only()
		if next == nil || l.named(next.name) {
			break
		}
		top = next
	}
	if l.splitsInClasses(top) {
		return nil
	}
	return l.arrangeSplits(&splitDirs{split.Train: top})
}

// arrangeSplits numbers the classes of the training split and finds them in the other splits.
func (l *layout) arrangeSplits(p *splitDirs) error {
	train := p[split.Train]
	for next := train; next != nil && !l.named(next.name); next = next.only() {
		train = next
	}
	l.classes = l.chosen
	if l.classes == nil {
		flat := l.flatSplits(train)
		for _, d := range train.below {
			if d != p[split.Validation] && d != p[split.Test] && !slices.Contains(flat, d) {
				l.classes = append(l.classes, d.name)
			}
		}
	}
	switch len(l.classes) {
	case 0:
		return l.fail("no class folders found: put the files of each class into a separate folder, such as cats and dogs")
	case 1:
		return l.fail("expected at least 2 class folders, found only %q", l.classes)
	}
	for i, name := range l.classes {
		d := train.byName[name]
		if d == nil || d.all == 0 {
			return l.emptyClass(train, name)
		}
		d.assign(split.Train, i)
	}
	if l.chosen == nil {
		if err := l.checkClasses(train); err != nil {
			return err
		}
	}
	for _, r := range []split.Split{split.Validation, split.Test} {
		if d := p[r]; d != nil {
			if err := l.arrangeHeldOut(d, r, train); err != nil {
				return err
			}
		}
	}
	return nil
}

// flatSplits returns the folders next to the class folders that are named after a split but have no class folders. Their samples
// are unlabeled.
func (l *layout) flatSplits(train *dir) (flat []*dir) {
	found, others := l.candidates(train)
	for _, c := range found {
		if others >= 2 && c.all == c.here && !strings.EqualFold(c.name, "train") {
			flat = append(flat, c.dir)
		}
	}
	return flat
}

// emptyClass returns the error for a class without samples, including how to exclude it.
func (l *layout) emptyClass(train *dir, name string) error {
	others := slices.DeleteFunc(slices.Clone(l.classes), func(c string) bool { return train.byName[c] == nil || train.byName[c].all == 0 })
	hint := "add files"
	if len(others) >= 2 {
		hint = fmt.Sprintf("to exclude this class, set %s", advice.Set("classes", others))
	}
	if what, n := l.others.below(train.path + name + "/"); n > 0 {
		return l.fail("class folder %s has no readable %s, only %s (%d; %s)", train.path+name, l.noun, what, n, hint)
	}
	return l.fail("class folder %s is empty, or has only files with other extensions (%s)", train.path+name, hint)
}

// arrangeHeldOut finds the class folders in a validation or test folder.
func (l *layout) arrangeHeldOut(d *dir, r split.Split, train *dir) error {
	for next := d; next != nil; next = next.only() {
		d = next
		if slices.ContainsFunc(d.below, func(sub *dir) bool { return l.class(sub.name) >= 0 }) {
			break
		}
	}
	lacks := slices.Clone(l.classes)
	var strange *dir
	for _, sub := range d.below {
		class := l.class(sub.name)
		switch {
		case class >= 0 && sub.all > 0:
			sub.assign(r, class)
			lacks = slices.DeleteFunc(lacks, func(c string) bool { return c == l.classes[class] })
		case class < 0 && sub.all > 0 && strange == nil:
			strange = sub
		}
	}
	switch {
	case len(lacks) == len(l.classes): // unlabeled samples, which report lists
	case strange != nil && l.chosen == nil:
		return l.fail("%s is not a class of %s (expected one of %s)", strings.TrimSuffix(strange.path, "/"), train.path, diag.List(l.classes))
	case len(lacks) > 0:
		l.notes.Warn("%s has no %s of class %s", d.path, l.noun, diag.List(lacks))
	}
	return nil
}

// class returns the index of the class that a folder is named after, or -1. Case may differ between splits.
func (l *layout) class(name string) int {
	if i := slices.Index(l.classes, name); i >= 0 {
		return i
	}
	alike := func(class string) bool { return strings.EqualFold(class, name) }
	i := slices.IndexFunc(l.classes, alike)
	if slices.ContainsFunc(l.classes[i+1:], alike) {
		return -1
	}
	return i
}

// splitsInClasses recognizes splits inside class folders: cat/train, cat/test, dog/train, dog/test. It reports whether all folders
// with samples have this layout.
func (l *layout) splitsInClasses(top *dir) bool {
	if l.chosen != nil {
		return false
	}
	type home struct {
		*dir
		role  split.Split
		class int
	}
	var homes []home
	for _, d := range top.below {
		if d.all == 0 {
			return false
		}
		trains := false
		for _, sub := range d.below {
			r, rest := split.Of(sub.name)
			if sub.all > 0 && (r == split.None || rest != "") {
				return false
			}
			trains = trains || sub.all > 0 && r == split.Train
			homes = append(homes, home{sub, r, len(l.classes)})
		}
		if !trains || d.here > 0 {
			return false
		}
		l.classes = append(l.classes, d.name)
	}
	if len(l.classes) < 2 {
		return false
	}
	for _, h := range homes {
		h.assign(h.role, h.class)
	}
	return true
}

// markUsed reports whether samples in d or below are used.
func (d *dir) markUsed() bool {
	for _, sub := range d.below {
		d.used = sub.markUsed() || d.used
	}
	return d.used
}

// report lists the samples in and below d that are not used. It needs the result of markUsed.
func (l *layout) report(d *dir) {
	switch {
	case d.role != split.None || d.all == 0:
		return
	case !d.used && l.chosen != nil:
		l.notes.Note("the %d %s in %s are not used: the folder is not listed in classes", d.all, l.noun, d.path)
		return
	case !d.used:
		l.unused = append(l.unused, diag.Unused{Count: d.all, What: fmt.Sprintf("%s in %s, which is neither a class folder nor a split with the same classes", l.noun, d.path), Example: d.first})
		return
	case d.here > 0:
		l.unused = append(l.unused, diag.Unused{Count: d.here, What: l.noun + " outside the class folders", Example: d.first})
	}
	for _, sub := range d.below {
		l.report(sub)
	}
}
