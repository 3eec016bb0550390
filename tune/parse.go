package tune

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/job"
)

// Parse parses a search file; file is its name in error messages. The error is a [job.Errors] that lists every problem.
func Parse(file string, data []byte) (*Search, error) {
	root, err := job.Tree(file, data)
	if err != nil {
		return nil, err
	}
	s := &Search{File: file}
	key, value := section(root)
	if key == nil {
		key, value = &yaml.Node{Line: root.Line}, &yaml.Node{Kind: yaml.MappingNode}
	}
	constraints, err := s.settings(key, value)
	if err != nil {
		return nil, err
	}
	r := &reader{search: s}
	s.space = r.value(place{}, root)
	if len(r.errs) > 0 {
		slices.SortStableFunc(r.errs, func(a, b *job.Error) int { return a.Line - b.Line })
		return nil, r.errs
	}
	if err := s.validate(key, value, constraints); err != nil {
		return nil, hinted(err)
	}
	return s, nil
}

// hinted adds a hint about choice to errors that report an unexpected list.
func hinted(err error) error {
	errs := job.Errors(nil)
	if !errors.As(err, &errs) {
		return err
	}
	out := slices.Clone(errs)
	for i, e := range out {
		if strings.HasPrefix(e.Problem, "a list (want ") {
			with := *e
			with.Problem += "; to try several values, write {choice: [...]}"
			out[i] = &with
		}
	}
	return out
}

// section returns the key and the value of the tune section, or nil and nil.
func section(root *yaml.Node) (key, value *yaml.Node) {
	if i := index(root, job.SearchSection); i >= 0 {
		return root.Content[i], resolve(root.Content[i+1])
	}
	return nil, nil
}

func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// reader finds the ranges of a search file.
type reader struct {
	search *Search
	errs   job.Errors
	values int // read so far
}

// Limits on expansion: YAML aliases can turn a small file into a huge search.
const (
	maxValues = 20_000
	maxDepth  = 50
	maxParams = 200
)

// place is the location of a value in the job.
type place struct {
	path  string      // of the field
	when  []Condition // the conditions under which the value is present
	copy  int         // index of the enclosing repeated block, from 1; 0 outside of one
	depth int
}

func (p place) field(name string) place {
	if p.path != "" {
		name = p.path + "." + name
	}
	p.path = name
	p.depth++
	return p
}

func (p place) item(i int) place {
	p.path = fmt.Sprintf("%s[%d]", p.path, i)
	p.depth++
	return p
}

// given adds a condition.
func (p place) given(c Condition) place {
	p.when = append(slices.Clip(p.when), c)
	return p
}

func (r *reader) fail(n *yaml.Node, path, format string, args ...any) {
	r.errs = append(r.errs, &job.Error{File: r.search.File, Line: n.Line, Field: path, Problem: fmt.Sprintf(format, args...)})
}

// value reads a value of the job, which may be a range or contain ranges.
func (r *reader) value(at place, n *yaml.Node) *node {
	n = resolve(n)
	if r.values++; r.values == maxValues || at.depth == maxDepth && r.values < maxValues {
		r.values = maxValues // read nothing more
		r.fail(n, "", "more than %d values or %d nesting levels (is a YAML alias recursive?)", maxValues, maxDepth)
	}
	if r.values >= maxValues {
		return &node{yaml: n}
	}
	switch n.Kind {
	case yaml.MappingNode:
		entries, errs := job.Entries(r.search.File, at.path, n)
		r.errs = append(r.errs, errs...)
		if isRange(entries) {
			return r.parameter(at, n, entries)
		}
		return r.fields(at, n, entries)
	case yaml.SequenceNode:
		return r.list(at, n)
	}
	return &node{yaml: n}
}

// fields reads a map.
func (r *reader) fields(at place, n *yaml.Node, entries []job.Entry) *node {
	out := &node{yaml: n, keys: []*yaml.Node{}}
	for _, e := range entries {
		if at.path == "" && (e.Key.Value == job.SearchSection || strings.HasPrefix(e.Key.Value, "x-")) { // x-: a place for anchors
			continue
		}
		out.keys = append(out.keys, e.Key)
		out.items = append(out.items, r.value(at.field(e.Key.Value), e.Value))
	}
	return out
}

// list reads a sequence, in which blocks may be repeated.
func (r *reader) list(at place, n *yaml.Node) *node {
	out := &node{yaml: n}
	for i, item := range n.Content {
		item = resolve(item)
		if item.Kind == yaml.MappingNode && index(item, "repeat") >= 0 {
			out.items = append(out.items, r.repeat(at.item(i), item)...)
		} else {
			made := r.value(at.item(i), item)
			made.layers = made.param != "" && (at.path == "model" || strings.HasPrefix(at.path, "model[") && !strings.HasSuffix(at.path, ".branches"))
			out.items = append(out.items, made)
		}
	}
	return out
}

// repeat reads a block `repeat: {min: 1, max: 3}, layers: [...]`. Each copy has its own parameters, except for named ranges.
func (r *reader) repeat(at place, n *yaml.Node) []*node {
	count, layers := resolve(n.Content[index(n, "repeat")+1]), (*yaml.Node)(nil)
	inside := slices.Clone(count.Content)
	for _, m := range []*yaml.Node{n, count} {
		if i := index(m, "layers"); i >= 0 {
			layers = resolve(m.Content[i+1])
			if m == count {
				inside = slices.Delete(inside, i, i+2)
			}
		}
	}
	switch {
	case layers == nil:
		r.fail(n, at.path, "repeat requires layers (write repeat: {min: 1, max: 3} and layers: [...] at the same level)")
		return nil
	case layers.Kind != yaml.SequenceNode || len(layers.Content) == 0:
		r.fail(layers, at.path+".layers", "must be a list of layers")
		return nil
	}
	times := *count
	times.Content = inside
	before := len(r.errs)
	number := r.value(at.field("repeat"), &times)
	var p *Param
	if len(r.errs) > before {
		return nil
	}
	if number.param != "" {
		p = r.search.param(number.param)
	}
	isIntegerRange := p != nil && p.Kind != Choice && whole(p.Min) && whole(p.Max)
	if !isIntegerRange || p.Min < 0 || p.Max > maxDepth {
		r.fail(count, at.path+".repeat", "must be an integer range within 0 to %d, such as {min: 1, max: 3}", maxDepth)
		return nil
	}
	p.Kind, p.counts = Integer, true
	var out []*node
	for copy := 1; copy <= int(p.Max); copy++ {
		in, when := at, (*Condition)(nil)
		in.copy = copy
		in.path = fmt.Sprintf("%s.repeat[%d]", at.path, copy)
		if copy > int(p.Min) {
			when = &Condition{p.Name, float64(copy), p.Max}
			in = in.given(*when)
		}
		for i, layer := range layers.Content {
			each := in
			if len(layers.Content) > 1 {
				each = in.item(i)
			}
			made := r.value(each, layer)
			made.when, made.layers = when, made.param != ""
			out = append(out, made)
		}
	}
	return out
}

func whole(x float64) bool { return x == float64(int64(x)) }
