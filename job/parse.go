package job

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// Load reads and parses a job file.
func Load(path string) (*Job, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("job: %w", err)
	}
	return Parse(path, data)
}

// Parse reads a job; file is its name for messages. The error is an [Errors] with
// everything that is wrong.
func Parse(file string, data []byte) (*Job, error) { return Standard().Parse(file, data) }

// Parse reads a job made of the registry's kinds.
func (r Registry) Parse(file string, data []byte) (*Job, error) {
	return r.parse(file, data, numerics.Newest, func(string) bool { return false })
}

// Restore reads what Canonical returned. The sections data and weights may lack the paths of
// files, which are not in a canonical form. A job made in Go for data in memory has no section data.
func (r Registry) Restore(canonical []byte) (*Maths, error) {
	const file = "job.json"
	root, err := Tree(file, canonical)
	if err != nil {
		return nil, err
	}
	withoutNull(root, "data")
	j, err := r.parseTree(file, root, numerics.Released, func(field string) bool { return within(field, "data") || within(field, "weights") })
	if err != nil {
		return nil, err
	}
	return &j.Maths, nil
}

// withoutNull removes a field of a map if its value is null.
func withoutNull(n *yaml.Node, name string) {
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == name && n.Content[i+1].Tag == "!!null" {
			n.Content = slices.Delete(n.Content, i, i+2)
			return
		}
	}
}

// Restore reads what Canonical returned.
func Restore(canonical []byte) (*Maths, error) { return Standard().Restore(canonical) }

// ParseData reads the data section of a job file alone, such as mnist or
// image_folder: {path: photos}.
func ParseData(text string) (Section, error) {
	j, err := Standard().parse("data set", []byte("data:\n  "+strings.ReplaceAll(text, "\n", "\n  ")), numerics.Newest,
		func(field string) bool { return !within(field, "data") })
	if err != nil {
		return nil, err
	}
	return j.Data, nil
}

// parse reads a job. version is that of a job without the field numerics. Fields for which
// exempt returns true are not checked.
func (r Registry) parse(file string, data []byte, version int, exempt func(field string) bool) (*Job, error) {
	root, err := Tree(file, data)
	if err != nil {
		return nil, err
	}
	return r.parseTree(file, root, version, exempt)
}

// parseTree is parse for the tree of a file.
func (r Registry) parseTree(file string, root *yaml.Node, version int, exempt func(field string) bool) (*Job, error) {
	j, zeros, err := r.read(file, root, version, exempt, false)
	if err != nil || !zeros {
		return j, err
	}
	released, _, err := r.read(file, root, numerics.Released, exempt, true)
	if err != nil {
		return j, nil // no run has begun with it
	}
	if numerics.Of(j.Numerics) == numerics.Released {
		return released, nil
	}
	decimal := j.Maths
	j.source.decimal, j.source.octal = &decimal, &released.Maths
	return j, nil
}

// read decodes and checks a job. octal is that of [decoder]; zeros reports whether it makes a difference.
func (r Registry) read(file string, root *yaml.Node, version int, exempt func(field string) bool, octal bool) (j *Job, zeros bool, err error) {
	d := &decoder{source: source{file: file, lines: map[string]int{"": root.Line}}, reg: r, octal: octal}
	j = r.Default()
	j.Numerics = version
	if search := d.search(root); search != nil {
		d.fail(search.Line, SearchSection, "this is a search file, not a job (want: dlnode tune %s)", file)
	} else {
		d.fields("", root, reflect.ValueOf(j).Elem())
		d.setRate(j)
		d.setBalanced(j)
		d.settle(j, exempt)
	}
	j.source = d.source
	if err := d.errs.sorted(); err != nil {
		return nil, d.zeros, err
	}
	return j, d.zeros, nil
}

// settle completes the job, checks it, and adds the lines to the errors. Fields that
// could not be decoded have their defaults and are not checked.
func (d *decoder) settle(j *Job, exempt func(field string) bool) {
	broken := d.errs
	if _, given := d.lines["batch.microbatch"]; !given && j.Batch.Global > 0 {
		j.Batch.Microbatch = j.Sync.microbatch(j.Batch.Global, min(j.Batch.Microbatch, j.Batch.Global))
	}
	c := &checker{reg: d.reg, skip: func(path string) bool {
		for _, e := range broken {
			if within(e.Field, path) || within(path, e.Field) && e.Field != "" {
				return true
			}
		}
		return exempt(path)
	}}
	c.job(j)
	for _, e := range c.errs {
		e.File, e.Line = d.file, d.line(e.Field)
		d.errs = append(d.errs, e)
	}
}
