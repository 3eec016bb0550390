package tabular

import (
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/internal/data/match"
)

// A file may store the labels of a target as class IDs, and declare their names. The classes then get these names.

// nameClasses renames the classes that were found, if all are IDs of the declared names.
func (l *labelColumn) nameClasses(declared []string) {
	if len(match.Set(declared)) < len(declared) || slices.Contains(declared, "") {
		return
	}
	var names []string
	for _, class := range l.classes {
		id, err := strconv.Atoi(class)
		if err != nil || id < 0 || id >= len(declared) {
			return
		}
		names = append(names, declared[id])
	}
	l.classes = names
}

// translateIDs lets the IDs of the declared names stand for the given classes with these names. It does nothing for a
// model whose classes are named by their IDs.
func (l *labelColumn) translateIDs(declared []string) {
	isID := func(class string) bool {
		_, err := strconv.Atoi(class)
		return err == nil && !slices.Contains(declared, class)
	}
	if slices.ContainsFunc(l.classes, isID) {
		return
	}
	for id, name := range declared {
		if class := l.given.Find(name); class >= 0 {
			l.class[strconv.Itoa(id)] = class
		}
	}
}
