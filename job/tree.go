package job

import (
	"reflect"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// A search file (package tune) is a job file in which some values are ranges. These functions parse it by the rules for job
// files, with the same synonyms, errors and line numbers.

// SearchSection is the name of the section that identifies a search file.
const SearchSection = "tune"

// Tree parses a file into its top-level YAML map, as [Parse] does. The error is an [Errors].
func Tree(file string, data []byte) (*yaml.Node, error) {
	d := &decoder{source: source{file: file, lines: map[string]int{"": 1}}}
	root := d.document(data)
	return root, d.errs.sorted()
}

// ParseTree is like [Parse] for a YAML tree. Errors have the line numbers of its nodes.
func ParseTree(file string, root *yaml.Node) (*Job, error) {
	return Standard().parseTree(file, root, numerics.Newest, func(string) bool { return false })
}

// DecodeTree decodes the section at path into the struct that v points to, which has yaml tags and holds the defaults.
// The error is an [Errors].
func DecodeTree(file, path string, section *yaml.Node, v any) error {
	d := &decoder{source: source{file: file, lines: map[string]int{"": 1, path: section.Line}}, reg: Standard()}
	d.fields(path, resolve(section), reflect.ValueOf(v).Elem())
	return d.errs.sorted()
}

// Entry is a key and a value of a YAML map.
type Entry struct{ Key, Value *yaml.Node }

// Entries returns the entries of the map at path, including merged ones (<<) that it does not override.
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
