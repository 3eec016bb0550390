package job

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/nn"
)

// Show writes the whole job, with all defaults, as YAML that parses to an equal job.
func (j *Job) Show(w io.Writer) error {
	doc := encode(reflect.ValueOf(j).Elem(), forShow)
	for i := 0; i < len(doc.Content); i += 2 {
		if doc.Content[i].Value == "checkpoint" {
			doc.Content[i].HeadComment = "The result does not depend on the fields below: they may differ\nbetween nodes and change at a restart."
		}
	}
	enc := yaml.NewEncoder(w)
	enc.SetIndent(2)
	if err := cmp.Or(enc.Encode(doc), enc.Close()); err != nil {
		return fmt.Errorf("job: show: %w", err)
	}
	return nil
}

// Canonical returns everything that affects the result as JSON, with sorted keys, no whitespace and numbers in their
// shortest form. Fields tagged json:"-", such as the paths of data files, are omitted. [Restore] parses it.
func (m *Maths) Canonical() []byte {
	versioned := *m
	versioned.Numerics = numerics.Of(m.Numerics)
	doc := encode(reflect.ValueOf(&versioned).Elem(), canonicalForm(m.Numerics))
	if m.Numerics == numerics.V2 { // its canonical form has no such field
		at := slices.IndexFunc(doc.Content, func(n *yaml.Node) bool { return n.Value == "numerics" })
		doc.Content = slices.Delete(doc.Content, at, at+2)
	}
	return appendJSON(nil, doc)
}

// NumericsOf returns the numerics version of a canonical form, even one that [Restore] cannot parse.
func NumericsOf(canonical []byte) int {
	m := struct{ Numerics int }{numerics.V2}
	// A job built in Go may have an infinite value, which only YAML can read.
	if json.Unmarshal(canonical, &m) != nil && yaml.Unmarshal(canonical, &m) != nil {
		return numerics.V2
	}
	return m.Numerics
}

// A form selects the fields that encode writes.
type form int

const (
	forShow         form = iota
	canonicalAll         // all that affect the result
	canonicalTagged      // of these, only those with a yaml tag
)

func canonicalForm(version int) form {
	if numerics.TaggedFieldsOnly.In(version) {
		return canonicalTagged
	}
	return canonicalAll
}

// encode converts a Go value to a YAML tree. For Canonical it omits fields tagged json:"-" and fields tagged later that
// have their default; for Show it omits empty fields tagged omitempty.
func encode(v reflect.Value, as form) *yaml.Node {
	switch {
	case isSection(v.Type()):
		return encodeSection(v, as)
	case v.Type() == scheduleType:
		return encodeSchedule(v, as)
	case v.Type() == layerNamesType:
		return encodeList(reflect.ValueOf(v.Interface().(nn.Names).List()), canonicalAll)
	case v.Type() == naValuesType:
		return encodeNAValues(v)
	case v.Type() == cyclesType:
		return encodeMap(v.Interface().(map[string][]string))
	case v.Type() == renamesType:
		return encodeRenames(v)
	case v.Type() == weightsType:
		return encodeMap(v.Interface().(map[string]float64))
	}
	switch v.Kind() {
	case reflect.Pointer:
		return encodeOptional(v, as)
	case reflect.Struct:
		return encodeStruct(v, as)
	case reflect.Slice, reflect.Array:
		return encodeList(v, as)
	}
	return encodeScalar(v)
}

func encodeStruct(v reflect.Value, as form) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}
	for _, f := range fieldsOf(v) {
		var value *yaml.Node
		switch {
		case as == forShow && f.omitEmpty:
		case as != forShow && (f.free || f.unchanged):
		case as == canonicalTagged && f.untagged:
		case f.json:
			value = encodeJSON(f.value) // Complete names a field that is left out
		default:
			value = encode(f.value, as)
		}
		if value != nil {
			n.Content = append(n.Content, text(f.name), value)
		}
	}
	return n
}

// encodeSection writes a bare kind if it has no fields to show.
func encodeSection(v reflect.Value, as form) *yaml.Node {
	if v.IsNil() && as == forShow {
		return text(noData)
	}
	if v.IsNil() {
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Value: "null"}
	}
	s := v.Interface().(Section)
	if as == canonicalAll && !isCustom(s) && !isContainer(s) { // a program's own dataset type may hold its samples
		as = canonicalTagged
	}
	body := encodeStruct(indirect(s), as)
	if _, long := s.(*nn.Block); !long {
		body.Style = yaml.FlowStyle
	}
	if len(body.Content) == 0 && as == forShow {
		return text(s.Kind())
	}
	return &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map", Content: []*yaml.Node{text(s.Kind()), body}}
}

func isContainer(s Section) bool {
	_, ok := s.(nn.Container)
	return ok
}

func encodeOptional(v reflect.Value, as form) *yaml.Node {
	switch {
	case !v.IsNil():
		return encode(v.Elem(), as)
	case as != forShow:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Value: "null"}
	}
	return text("none")
}

func encodeList(v reflect.Value, as form) *yaml.Node {
	n := &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq"}
	if !isSection(v.Type().Elem()) {
		n.Style = yaml.FlowStyle
	}
	for i := range v.Len() {
		n.Content = append(n.Content, encode(v.Index(i), as))
	}
	return n
}

func encodeScalar(v reflect.Value) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode}
	switch {
	case v.Kind() == reflect.String:
		return text(v.String())
	case v.Kind() == reflect.Bool:
		n.Tag, n.Value = "!!bool", strconv.FormatBool(v.Bool())
	case v.CanInt():
		n.Tag, n.Value = "!!int", strconv.FormatInt(v.Int(), 10)
	case v.CanUint():
		n.Tag, n.Value = "!!int", strconv.FormatUint(v.Uint(), 10)
	case v.CanFloat():
		n.Tag, n.Value = "!!float", number(v.Float(), v.Type().Bits())
		if !strings.ContainsAny(n.Value, ".e") {
			n.Tag = "!!int" // or YAML would write the tag out
		}
	default:
		panic("job: cannot encode " + v.Type().String())
	}
	return n
}

func text(s string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s}
	if strings.Contains(s, "\n") && strings.TrimLeft(s, " \t\r\n") != s {
		n.Style = yaml.DoubleQuotedStyle // a block scalar would lose a leading tab
	}
	return n
}

// number returns the shortest text that parses to x.
func number(x float64, bits int) string {
	if a := math.Abs(x); a == 0 || a >= 1e-5 && a < 1e15 {
		return strconv.FormatFloat(x+0, 'f', -1, bits)
	}
	return strconv.FormatFloat(x, 'e', -1, bits)
}

// appendJSON writes a tree with its keys sorted.
func appendJSON(b []byte, n *yaml.Node) []byte {
	switch n.Kind {
	case yaml.MappingNode:
		return appendObject(b, n)
	case yaml.SequenceNode:
		b = append(b, '[')
		for i, item := range n.Content {
			b = appendJSON(appendComma(b, i), item)
		}
		return append(b, ']')
	}
	if n.Tag == "!!str" {
		return appendQuoted(b, n.Value)
	}
	return append(b, n.Value...)
}

func appendObject(b []byte, n *yaml.Node) []byte {
	entries := make([]pair, 0, len(n.Content)/2)
	for i := 0; i < len(n.Content); i += 2 {
		entries = append(entries, pair{key: n.Content[i], value: n.Content[i+1]})
	}
	slices.SortFunc(entries, func(a, b pair) int { return strings.Compare(a.key.Value, b.key.Value) })
	b = append(b, '{')
	for i, e := range entries {
		b = appendQuoted(appendComma(b, i), e.key.Value)
		b = appendJSON(append(b, ':'), e.value)
	}
	return append(b, '}')
}

func appendComma(b []byte, i int) []byte {
	if i > 0 {
		b = append(b, ',')
	}
	return b
}

// appendQuoted quotes a string so that both JSON and YAML parsers accept it. Non-ASCII characters up to U+FFFF are written
// as \uXXXX and higher ones as UTF-8, since YAML has no surrogate pairs.
func appendQuoted(b []byte, s string) []byte {
	b = append(b, '"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b = append(b, '\\', byte(r))
		case r < ' ' || r > '~' && r <= 0xffff:
			b = fmt.Appendf(b, `\u%04x`, r)
		default:
			b = append(b, string(r)...)
		}
	}
	return append(b, '"')
}
