// Package match matches the names of columns and classes between files that may spell them differently.
package match

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
)

// Index maps each name to its index.
func Index(names []string) map[string]int {
	at := make(map[string]int, len(names))
	for i, name := range names {
		at[name] = i
	}
	return at
}

// Set returns the names in some lists as a set.
func Set(lists ...[]string) map[string]bool {
	set := map[string]bool{}
	for _, name := range slices.Concat(lists...) {
		set[name] = true
	}
	return set
}

// Folded maps the folded form of each name to its index, or to -1 if several names fold to it.
func Folded(names []string) map[string]int { return indexBy(names, column.Fold) }

// FoldedSigned is [Folded] by [column.FoldSigned].
func FoldedSigned(names []string) map[string]int { return indexBy(names, column.FoldSigned) }

// indexBy is [Folded] with another function that folds a name.
func indexBy(names []string, fold func(string) string) map[string]int {
	places := make(map[string]int, len(names))
	for i, name := range names {
		folded := fold(name)
		if _, twice := places[folded]; twice {
			i = -1
		}
		places[folded] = i
	}
	return places
}

// Column returns the index of a column in a header, or -1. Without an exact match, case and whitespace are ignored, provided
// that the match is unique.
func Column(header []string, name string) int {
	if i := slices.Index(header, name); i >= 0 {
		return i
	}
	if i, known := Folded(header)[column.Fold(name)]; known {
		return i
	}
	return -1
}

// A Header finds many columns of one table, each in constant time.
type Header struct {
	exact  map[string]int
	folded func() map[string]int
}

// NewHeader returns the Header of a table with the given columns.
func NewHeader(names []string) Header {
	exact := make(map[string]int, len(names))
	for i, name := range slices.Backward(names) { // the first of equal names wins
		exact[name] = i
	}
	return Header{exact, sync.OnceValue(func() map[string]int { return Folded(names) })}
}

// Find is [Column] for the columns of h.
func (h Header) Find(name string) int {
	if i, known := h.exact[name]; known {
		return i
	}
	if i, known := h.folded()[column.Fold(name)]; known {
		return i
	}
	return -1
}

// Columns returns the index of each named column in a header, or an error that lists the missing ones. Unless exact is set,
// names are matched as by [Column].
func Columns(header []string, exact bool, names ...string) (places []int, err error) {
	var missing []string
	columns, listed := NewHeader(header), map[string]bool{}
	for _, name := range names {
		i := columns.Find(name)
		if exact && i >= 0 && header[i] != name {
			i = -1
		}
		if i < 0 && !listed[name] {
			missing, listed[name] = append(missing, name), true
		}
		places = append(places, i)
	}
	if len(missing) > 0 {
		return nil, fmt.Errorf("required columns are missing from the table: %s (found %s)", diag.List(missing), diag.List(header))
	}
	return places, nil
}

// columnKey returns the normalized form of a name, which is the same for a column and for a layer named after it, whose name cannot
// contain spaces.
func columnKey(name string) string { return strings.ReplaceAll(column.Fold(name), "_", " ") }

// SameColumn reports whether two names refer to the same target column: case is ignored, and sale_price matches Sale Price.
func SameColumn(a, b string) bool { return columnKey(a) == columnKey(b) }

// MaxClasses is the maximum number of classes.
const MaxClasses = 1 << 16

// Classes maps the labels of evaluation data to the classes of a model, and counts them.
type Classes struct {
	Names   []string
	exact   map[string]int
	folded  map[string]int
	signed  map[string]int // the classes by column.FoldSigned; nil unless AllowSigns was called
	truth   map[bool]int   // the classes for true and false, if the model has exactly these; else nil
	Counts  []int          // samples per class
	Unknown map[string]int // samples per label that matches no class
}

// Find returns the class of a label, or -1. Case and whitespace are ignored, 1.0 matches 1, and True, yes and 1 match each other.
func (c *Classes) Find(name string) int {
	if i, known := c.exact[name]; known {
		return i
	}
	if i, known := c.folded[column.Fold(name)]; known {
		return i
	}
	if c.signed != nil {
		if i, known := c.signed[column.FoldSigned(name)]; known {
			return i
		}
	}
	if whole, ok := strings.CutSuffix(name, ".0"); ok {
		if i, known := c.exact[whole]; known {
			return i
		}
	}
	if yes, ok := column.ParseTruth([]byte(name)); ok && c.truth != nil {
		return c.truth[yes]
	}
	return -1
}

// AllowSigns makes [Classes.Find] also match the spellings of an integer with a sign: -1 and -1.0, or +1 and 1.0.
// Training must not call it under the rule numerics.LiteralSigns.
func (c *Classes) AllowSigns() {
	c.signed = FoldedSigned(c.Names)
}

// renumbered reports whether the model and the data number their classes differently, so that equal numbers may be different
// classes.
func (c *Classes) renumbered() bool {
	isNumber := func(name string) bool { _, ok := column.Parse([]byte(name)); return ok }
	return !slices.ContainsFunc(c.Names, func(name string) bool { return !isNumber(name) }) &&
		slices.ContainsFunc(slices.Collect(maps.Keys(c.Unknown)), isNumber)
}

// skippedClasses begins the warning that lists the classes which only the data has.
const skippedClasses = "skipped samples of classes that the model was not trained on: "

// UnknownClasses returns the list of classes, each with its number of samples, of which [Classes.Report] has warned.
func UnknownClasses(notes []diag.Note) (list string, found bool) {
	for _, note := range notes {
		if list, found = strings.CutPrefix(note.Text, skippedClasses); found {
			return list, true
		}
	}
	return "", false
}

// Report warns about classes that only the data or only the model has. It fails if the classes cannot be matched.
func (c *Classes) Report(log *diag.Log) error {
	if len(c.Names) == 0 {
		return nil
	}
	var absent, present []string
	for i, n := range c.Counts {
		if n == 0 {
			absent = append(absent, c.Names[i])
		} else {
			present = append(present, c.Names[i])
		}
	}
	if n := c.Unknown[""]; n > 0 { // files that are in no folder
		delete(c.Unknown, "")
		if len(present)+len(c.Unknown) == 0 {
			return fmt.Errorf("no class folders found: put the files of each class into a folder with its name (%s), or use dlnode predict for unlabeled files", diag.List(c.Names))
		}
		log.Warn("skipped files that are in no class folder: %d", n)
	}
	if len(c.Unknown) > 0 && (len(present) == 0 || c.renumbered()) {
		there := append(present, slices.Collect(maps.Keys(c.Unknown))...)
		column.Sort(there)
		return fmt.Errorf("the data has the classes %s, but the model was trained on %s", diag.List(there), diag.List(c.Names))
	}
	if len(c.Unknown) > 0 {
		var list []string
		for _, name := range slices.Sorted(maps.Keys(c.Unknown)) {
			list = append(list, fmt.Sprintf("%s (%d)", diag.Short(name), c.Unknown[name]))
		}
		log.Warn("%s%s", skippedClasses, diag.List(list))
	}
	if len(present) == 0 {
		return fmt.Errorf("no sample belongs to any of the model's classes (%s)", diag.List(c.Names))
	}
	if len(absent) > 0 {
		log.Warn("the data has no samples of class %s", diag.List(absent))
	}
	return nil
}

// NewClasses returns a matcher for a model with n classes. Without names, the classes are named by their IDs.
func NewClasses(names []string, n int) *Classes {
	if len(names) == 0 {
		for i := range n {
			names = append(names, strconv.Itoa(i))
		}
	}
	return &Classes{names, Index(names), Folded(names), nil, truthOf(names), make([]int, len(names)), map[string]int{}}
}

// truthOf returns the classes for true and false, or nil if the names are not such a pair.
func truthOf(names []string) map[bool]int {
	places := map[bool]int{}
	for i, name := range names {
		if yes, ok := column.ParseTruth([]byte(name)); ok {
			places[yes] = i
		}
	}
	if len(names) != 2 || len(places) != 2 {
		return nil
	}
	return places
}
