package source

import (
	"path"
	"slices"
	"strings"
)

// anyDepth is the element of a pattern that matches any number of directories, or none.
const anyDepth = "**"

// cutPattern returns the elements of the pattern before the first anyDepth, and those from there on.
func (l *Listing) cutPattern() (fixed, deep []string) {
	if l.Pattern == "" {
		return nil, nil
	}
	all := strings.Split(l.Pattern, "/")
	if i := slices.Index(all, anyDepth); i >= 0 && !l.hasOldRules() {
		return all[:i], all[i:]
	}
	return all, nil
}

// Selects reports whether the pattern matches a file or a directory above it. It uses only Pattern and Numerics.
func (l *Listing) Selects(name string) bool {
	selected, _ := l.selects(name)
	return selected
}

// selects is like Selects, and also reports whether the pattern matches the file itself.
func (l *Listing) selects(name string) (selected, named bool) {
	if l.Pattern == "" {
		return true, false
	}
	fixed, deep := l.cutPattern()
	elements := strings.Split(name, "/")
	depths := []int{0} // the numbers of elements that the pattern so far can match, in ascending order
	for i, pattern := range slices.Concat(fixed, deep) {
		var next []int
		for depth := depths[0]; depth < len(elements); depth++ {
			if i >= len(fixed) && pattern == anyDepth {
				next = append(next, depth)
			} else if slices.Contains(depths, depth) && matchesElement(pattern, elements[depth]) {
				next = append(next, depth+1)
			}
		}
		if depths = next; depths == nil {
			return false, false
		}
	}
	return true, slices.Contains(depths, len(elements))
}

func matchesElement(pattern, element string) bool {
	matches, err := path.Match(pattern, element)
	return matches && err == nil
}

// hidesMatches reports whether an entry may be a link to a directory, which anyDepth does not follow.
func (l *Listing) hidesMatches(e Entry) bool {
	_, deep := l.cutPattern()
	return e.Size == NotRegular && deep != nil && KindOf(e.Name) == ""
}

// unasked returns the elements of a path, except those that the pattern spells out.
func (l *Listing) unasked(name string) (elements []string) {
	fixed, deep := l.cutPattern()
	for i, element := range strings.Split(name, "/") {
		asked := deep
		if i < len(fixed) {
			asked = fixed[i : i+1]
		}
		if !slices.Contains(asked, element) {
			elements = append(elements, element)
		}
	}
	return elements
}
