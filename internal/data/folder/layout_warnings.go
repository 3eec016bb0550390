package folder

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/split"
)

// checkClasses rejects splits that would be learned as classes or as parts of them. It warns about other folders that
// are probably not distinct classes. Each of these cases occurs in real datasets.
func (l *layout) checkClasses(train *dir) error {
	l.warnAboutSpellings(train)
	for _, problem := range append(l.splitsAsClasses(), l.heldOutInClasses(train)...) {
		if !numerics.SplitsAsClasses.In(l.numerics) {
			const remedy = "rename or move such folders; to train on them, list all classes in the job's data"
			return l.fail("%s (%s)", problem, remedy)
		}
		l.notes.Warn("%s", problem)
	}
	l.warnAboutInnerClasses(train)
	return nil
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

// splitsAsClasses describes train/FILE and test/FILE next to class folders.
func (l *layout) splitsAsClasses() (problems []string) {
	var parts []string
	trains := false
	for _, class := range l.classes {
		if r, rest := split.Of(class); r != split.None && rest == "" {
			parts, trains = append(parts, class), trains || r == split.Train
		}
	}
	if trains && len(parts) > 1 {
		const text = "the folders %s are named like splits, but count as classes because they contain no class folders"
		problems = append(problems, fmt.Sprintf(text, diag.List(parts)))
	}
	return problems
}

// heldOutInClasses describes cat/test/FILE. If all classes have such folders, they are splits instead.
func (l *layout) heldOutInClasses(train *dir) (problems []string) {
	for _, class := range l.classes {
		for _, sub := range train.byName[class].below {
			if r, rest := split.Of(sub.name); sub.all > 0 && rest == "" && (r == split.Validation || r == split.Test) {
				const text = "the %d %s in %s count as training data, because not every class has a training folder"
				problems = append(problems, fmt.Sprintf(text, sub.all, l.noun, sub.path))
			}
		}
	}
	return problems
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
