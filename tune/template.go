package tune

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/job"
)

// node is a value of the search file, which is a job file with parameters.
type node struct {
	yaml  *yaml.Node // for its line, style and comments; the value itself if there are no items and no parameter
	param string     // its value is that of a number, or selects one of items; "" if there is none
	keys  []*yaml.Node
	items []*node // of a map, a list or a choice
	// when is the condition under which a list item is present; nil means always.
	when *Condition
	// layers marks a choice in a list of layers. Each alternative is a layer, a list of layers, or none.
	layers bool
}

// tree returns the job for some values.
func (n *node) tree(s *Search, v Values) *yaml.Node {
	if n.param != "" {
		p := s.param(n.param)
		if p.Kind != Choice {
			return &yaml.Node{Kind: yaml.ScalarNode, Value: p.text(v[n.param]), Line: n.yaml.Line, Column: n.yaml.Column, LineComment: n.yaml.LineComment}
		}
		return n.items[int(v[n.param])].tree(s, v)
	}
	out := *n.yaml
	out.Anchor, out.Alias, out.Content = "", nil, nil
	for i, item := range n.items {
		if item.when != nil && !met(*item.when, v) {
			continue
		}
		if n.keys != nil {
			key := *n.keys[i]
			key.Anchor = ""
			out.Content = append(out.Content, &key)
		}
		value := item.tree(s, v)
		switch {
		case item.layers && value.Kind == yaml.SequenceNode: // several layers in place of one
			out.Content = append(out.Content, value.Content...)
		case item.layers && value.Kind == yaml.ScalarNode && (value.Value == "none" || value.ShortTag() == "!!null"):
		default:
			out.Content = append(out.Content, value)
		}
	}
	return &out
}

func met(c Condition, v Values) bool {
	x, ok := v[c.Param]
	return ok && x >= c.Min && x <= c.Max
}

// param returns a parameter that must exist.
func (s *Search) param(name string) *Param {
	p := s.find(name)
	if p == nil {
		panic("tune: no parameter " + name)
	}
	return p
}

// find returns a parameter by its name, or nil.
func (s *Search) find(name string) *Param {
	if i := slices.IndexFunc(s.Params, func(p Param) bool { return p.Name == name }); i >= 0 {
		return &s.Params[i]
	}
	return nil
}

// text formats a number for a job file.
func (p *Param) text(x float64) string {
	if p.Kind == Integer {
		return strconv.FormatInt(int64(x), 10)
	}
	if x != 0 && (x < 1e-4 && x > -1e-4) {
		return strconv.FormatFloat(x, 'e', -1, 64)
	}
	return strconv.FormatFloat(x, 'f', -1, 64)
}

// Text formats a value for display: a number, or the label of a choice.
func (p *Param) Text(x float64) string {
	if p.Kind == Choice {
		return p.Choices[int(x)]
	}
	return p.text(x)
}

// Job returns the job for the given values. Errors refer to lines of the search file.
func (s *Search) Job(v Values) (*job.Job, error) { return job.ParseTree(s.File, s.space.tree(s, v)) }

// JobFile returns an ordinary job file for the given values.
func (s *Search) JobFile(v Values) ([]byte, error) {
	if _, err := s.Job(v); err != nil {
		return nil, err
	}
	tree := s.space.tree(s, v)
	tree.Style = 0 // without braces, so that fields can be appended
	if name := bridge.Of(s).JobName; name != "" {
		rename(tree, name)
	}
	var text bytes.Buffer
	enc := yaml.NewEncoder(&text)
	enc.SetIndent(2)
	if err := cmp.Or(enc.Encode(tree), enc.Close()); err != nil {
		return nil, fmt.Errorf("tune: job file: %w", err)
	}
	return text.Bytes(), nil
}

// rename replaces the value of the field name in the tree of a job, if it has that field.
func rename(tree *yaml.Node, name string) {
	for i := 0; i+1 < len(tree.Content); i += 2 {
		if tree.Content[i].Value == "name" {
			tree.Content[i+1].SetString(name)
		}
	}
}

// Pin sets the numerics version of all trials, so that a resumed search keeps the version it started with. It does nothing if
// the version is 0 or the search file sets one.
func (s *Search) Pin(version int) {
	if version > 0 && s.space.field("numerics") == nil {
		s.space.add("numerics", &yaml.Node{Kind: yaml.ScalarNode, Value: strconv.Itoa(version)})
	}
}

// summary returns a short label for a choice: the kind of a layer or an optimizer, or else its YAML on one line.
func summary(n *yaml.Node, short bool) string {
	if n = resolve(n); n.Kind == yaml.ScalarNode {
		return n.Value
	}
	parts := make([]string, 0, len(n.Content))
	if n.Kind == yaml.MappingNode {
		if short && len(n.Content) == 2 {
			return n.Content[0].Value
		}
		for i := 0; i+1 < len(n.Content); i += 2 {
			parts = append(parts, n.Content[i].Value+": "+summary(n.Content[i+1], false))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	}
	for _, item := range n.Content {
		parts = append(parts, summary(item, short))
	}
	return "[" + strings.Join(parts, ", ") + "]"
}
