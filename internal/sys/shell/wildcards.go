package shell

import (
	"path/filepath"
	"slices"
	"strings"
	"unicode"
)

// Expand replaces each argument that has * or ? by the paths that match it, if the shell leaves that to programs. As in a POSIX shell, a
// wildcard skips files whose names start with a dot, and an argument without a match stays.
func (s Shell) Expand(args []string) (paths []string) {
	for _, arg := range args {
		var found []string
		if s == Windows && strings.ContainsAny(arg, "*?") {
			found = glob(arg)
		}
		if len(found) == 0 {
			found = []string{arg}
		}
		paths = append(paths, found...)
	}
	return paths
}

// glob matches as users of Windows expect: brackets are ordinary characters, and *.jpg includes A.JPG.
func glob(arg string) []string {
	pattern, name := filepath.Split(strings.ReplaceAll(filepath.Clean(arg), "[", "[[]"))
	for _, r := range name {
		if unicode.IsLetter(r) {
			pattern += string([]rune{'[', unicode.ToLower(r), unicode.ToUpper(r), ']'})
		} else {
			pattern += string(r)
		}
	}
	found, _ := filepath.Glob(pattern) // a malformed pattern has no match
	return slices.DeleteFunc(found, func(path string) bool {
		return strings.HasPrefix(filepath.Base(path), ".") && !strings.HasPrefix(name, ".")
	})
}
