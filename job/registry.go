package job

import (
	"strings"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Family is all kinds of layers, of optimizers or of data sets.
type Family struct {
	// Noun is the word for a member in messages, such as "layer".
	Noun string
	// New returns a section of a kind with its defaults, and false for an unknown kind.
	New func(kind string) (Section, bool)
	// Kinds returns the kinds that New knows.
	Kinds func() []string
}

// Registry has the kinds and names that a job may be made of. [Standard] returns
// those of this module; a program can add its own.
type Registry struct {
	Layers     Family
	Optimizers Family
	Datasets   Family
	Losses     []string
	Metrics    []string
}

// one returns the noun with its article: "a layer".
func (f Family) one() string {
	if strings.ContainsRune("aeiou", rune(f.Noun[0])) {
		return "an " + f.Noun
	}
	return "a " + f.Noun
}

// wanted describes what is allowed: "a layer: dense or dropout".
func (f Family) wanted() string { return f.one() + ": " + field.Either(f.Kinds()) }

// family returns the kinds that a field may have.
func (r *Registry) family(path string) Family {
	switch {
	case path == "data":
		return r.Datasets
	case path == "optimizer":
		return r.Optimizers
	case strings.HasPrefix(path, "model["):
		return r.Layers
	}
	panic("job: no sections under " + path)
}
