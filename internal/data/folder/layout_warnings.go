package folder

import (
	"slices"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/split"
)

// warnAboutClasses warns about folders that are probably not distinct classes. Each of these cases occurs in real datasets, and
// trains a model on the wrong task.
func (l *layout) warnAboutClasses(train *dir) {
	l.warnAboutSpellings(train)
	l.warnAboutSplitsAsClasses()
	l.warnAboutSplitsInClasses(train)
	l.warnAboutInnerClasses(train)
}

// warnAboutSpellings warns about names that differ only in case or whitespace. An archive can contain both even if the user's file
// system cannot.
func (l *layout) warnAboutSpellings(train *dir) {
	names := map[string]*column.Tally{}
	for _, class := range l.classes {
		names[class] = &column.Tally{N: train.byName[class].all}
	}
	_, merged := column.MergeNames(names, false)
	for _, m := range merged {
		l.notes.Warn("the folders %q have nearly the same name, but are treated as different classes", []string(m))
	}
}

// warnAboutSplitsAsClasses warns about train/FILE and test/FILE next to class folders.
func (l *layout) warnAboutSplitsAsClasses() {
	var parts []string
	trains := false
	for _, class := range l.classes {
		if r, rest := split.Of(class); r != split.None && rest == "" {
			parts, trains = append(parts, class), trains || r == split.Train
		}
	}
	if trains && len(parts) > 1 {
		l.notes.Warn("the folders %s are named like splits, but are treated as classes because they contain no class folders", diag.List(parts))
	}
}

// warnAboutSplitsInClasses warns about cat/test/FILE. If all classes have such folders, they are splits instead.
func (l *layout) warnAboutSplitsInClasses(train *dir) {
	for _, class := range l.classes {
		for _, sub := range train.byName[class].below {
			if r, rest := split.Of(sub.name); sub.all > 0 && rest == "" && (r == split.Validation || r == split.Test) {
				l.notes.Warn("the %d %s in %s are used for training, because not every class has a training folder", sub.all, l.noun, sub.path)
			}
		}
	}
}

// warnAboutInnerClasses warns if all class folders have the same subfolders: fold1/cat, fold1/dog, fold2/cat, fold2/dog.
func (l *layout) warnAboutInnerClasses(train *dir) {
	in := map[string]int{} // number of classes that have a subfolder of each name
	for _, class := range l.classes {
		d := train.byName[class]
		if d.here > 0 {
			return
		}
		for _, sub := range d.below {
			if sub.all > 0 {
				in[sub.name]++
			}
		}
	}
	var common []string
	for name, n := range in {
		if n == len(l.classes) {
			common = append(common, name)
		}
	}
	slices.Sort(common)
	if len(common) >= 2 && 2*len(common) >= len(in) {
		l.notes.Warn("the class folders %s all contain the subfolders %s: if those are the classes, name the outer folders train, validation or test",
			diag.List(l.classes), diag.List(common))
	}
}
