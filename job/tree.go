package job

import (
	"reflect"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// A search file is a job file in which values are ranges (package tune). The functions here let it be read by the rules of
// job files: the same leniency, the same errors, and the lines of the file that the user wrote.

// SearchSection is the section by which a search file is known.
const SearchSection = "tune"

// Tree returns the map of the fields of a file, as [Parse] reads it. The error is an [Errors].
func Tree(file string, data []byte) (*yaml.Node, error) {
	d := &decoder{source: source{file: file, lines: map[string]int{"": 1}}}
	root := d.document(data)
	return root, d.errs.sorted()
}

// ParseTree is [Parse] for a tree, whose nodes have the lines of the file.
func ParseTree(file string, root *yaml.Node) (*Job, error) {
	return Standard().parseTree(file, root, numerics.Newest, func(string) bool { return false })
}

// DecodeTree reads the section at a path into the struct that v points to, which has yaml tags and holds the defaults.
// The error is an [Errors].
func DecodeTree(file, path string, section *yaml.Node, v any) error {
	d := &decoder{source: source{file: file, lines: map[string]int{"": 1, path: section.Line}}, reg: Standard()}
	d.fields(path, resolve(section), reflect.ValueOf(v).Elem())
	return d.errs.sorted()
}

// Entry is a field of a map, and its value.
type Entry struct{ Key, Value *yaml.Node }

// Entries returns the fields of the map at a path, and those that it merges (<<) and doesn't override.
func Entries(file, path string, n *yaml.Node) ([]Entry, Errors) {
	d := &decoder{source: source{file: file}}
	var all []Entry
	for _, p := range d.pairs(path, n) {
		all = append(all, Entry{p.key, p.value})
	}
	return all, d.errs
}

// search returns the key of the section tune, or nil.
func (d *decoder) search(root *yaml.Node) *yaml.Node {
	for i := 0; i+1 < len(root.Content); i += 2 {
		if key := resolve(root.Content[i]); key.Value == SearchSection {
			return key
		}
	}
	return nil
}
