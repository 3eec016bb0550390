package tagged

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/internal/data/diag"
)

// A census counts the values of a column, to tell whether they are tags.
type census struct {
	literal bool // the rule numerics.LiteralAnnotations applies

	all, outside, prefixed int
	vague                  int    // the number of values that mean Outside if other values have entity types
	example                string // the first value whose spelling differs from the usual spelling
	typed                  bool   // a tag is like B-PER or I-PER
	chunks                 bool   // they mark noun phrases, as the third column of CoNLL-2003 does
}

func (c *census) add(tag string) {
	c.all++
	switch read := c.read(tag); {
	case c.isVague(tag):
		c.vague++
		c.example = cmp.Or(c.example, tag)
	case tag == Outside:
		c.outside++
	case hasPrefix(read):
		c.prefixed++
		c.typed = c.typed || len(read) > 1 && (read[0] == 'B' || read[0] == 'I' || read[0] == 'S')
		c.chunks = c.chunks || read[1:] == "-NP"
		if read != tag {
			c.example = cmp.Or(c.example, tag)
		}
	}
}

func (c *census) isVague(tag string) bool {
	return !c.literal && len(tag) == 1 && strings.Contains("0o-_", tag)
}

// read returns the usual spelling of a tag.
func (c *census) read(tag string) string {
	switch {
	case c.literal:
		return tag
	case c.typed && c.isVague(tag):
		return Outside
	}
	return respell(tag)
}

// outsides returns the number of values that are read as Outside.
func (c *census) outsides() int {
	if c.typed {
		return c.outside + c.vague
	}
	return c.outside
}

// noteSpelling logs how the tags are read, if their spelling is not the usual spelling.
func (c *census) noteSpelling(log *diag.Log) {
	if read := c.read(c.example); read != c.example {
		log.Note("tags are read in their usual spelling, such as %q as %s", diag.Short(c.example), diag.Short(read))
	}
}

func (c *census) likely() bool { return 2*(c.outsides()+c.prefixed) > c.all }

// clear reports whether the values can't be mistaken for categories, such as blood groups.
func (c *census) clear() bool { return c.likely() && c.outsides() > 0 && c.typed }

// check returns an error unless a result of read is a tag. Types without a prefix are allowed only if that is the rule in the column.
func (c *census) check(tag string) error {
	if isNumber(tag) && !c.likely() {
		return fmt.Errorf("the tag %s has no name (use names such as B-PER; for a table, tag_names can list them)", tag)
	}
	if tag == "" || tag != Outside && !hasPrefix(tag) && 2*c.prefixed >= c.all-c.outsides() {
		return fmt.Errorf("%q is not a tag (want O, or a type with a prefix, such as B-PER)", diag.Short(tag))
	}
	return nil
}

func isNumber(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }
