package tokenizer

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// kinds maps the type names in a section of tokenizer.json to constructors. A constructor sets the defaults of fields that old
// files omit.
type kinds[T any] map[string]func() T

// decode parses and validates a component. It returns the zero value for null.
func (k kinds[T]) decode(section string, raw json.RawMessage) (part T, err error) {
	if len(raw) == 0 || string(raw) == "null" {
		return part, nil
	}
	var head struct {
		Type string `json:"type"`
	}
	if err := json.Unmarshal(raw, &head); err != nil {
		return part, fmt.Errorf("%s: %w", section, err)
	}
	make, known := k[head.Type]
	if !known {
		return part, fmt.Errorf("%s: type: %q is not supported (want one of: %s)", section, head.Type, strings.Join(slices.Sorted(maps.Keys(k)), ", "))
	}
	part = make()
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields() // they may change the ids
	if err := d.Decode(part); err != nil {
		return part, fmt.Errorf("%s: %s: %w", section, head.Type, err)
	}
	if c, ok := any(part).(interface{ check() error }); ok {
		if err := c.check(); err != nil {
			return part, fmt.Errorf("%s: %s: %w", section, head.Type, err)
		}
	}
	return part, nil
}

// list decodes the components of a sequence, and rewrites *raw in canonical form, so that equal tokenizers marshal identically.
func (k kinds[T]) list(section string, raw *[]json.RawMessage) (parts []T, err error) {
	canonical := []json.RawMessage{}
	for i, r := range *raw {
		part, err := k.decode(fmt.Sprintf("%s[%d]", section, i), r)
		if err != nil {
			return nil, err
		}
		if any(part) == nil {
			continue
		}
		if r, err = encoded(part); err != nil {
			return nil, err
		}
		parts, canonical = append(parts, part), append(canonical, r)
	}
	*raw = canonical
	return parts, nil
}

// kind is the type name of a component, and its first field.
type kind struct {
	Type string `json:"type"`
}

func (k kind) kindName() string { return k.Type }

// pattern is a literal string or a regular expression.
type pattern struct {
	String *string `json:"String,omitempty"`
	Regex  *string `json:"Regex,omitempty"`
}

// tokenWith is a token and its id or score, encoded as a list: ["[SEP]", 102].
type tokenWith[T any] struct {
	token string
	value T
}

func (t *tokenWith[T]) UnmarshalJSON(raw []byte) error {
	var pair []json.RawMessage
	if err := json.Unmarshal(raw, &pair); err != nil || len(pair) != 2 {
		return errors.New("expected a [token, score] pair")
	}
	return errors.Join(json.Unmarshal(pair[0], &t.token), json.Unmarshal(pair[1], &t.value))
}

func (t tokenWith[T]) MarshalJSON() ([]byte, error) { return encoded([]any{t.token, t.value}) }

// maxDepth is the limit of nested objects and arrays. Published files have 5.
const maxDepth = 32

// checkDepth returns an error for JSON that is nested too deeply, without decoding it.
func checkDepth(file []byte) error {
	depth := 0
	for i := 0; i < len(file); i++ {
		switch file[i] {
		case '"':
			for i++; i < len(file) && file[i] != '"'; i++ {
				if file[i] == '\\' {
					i++
				}
			}
		case '{', '[':
			if depth++; depth > maxDepth {
				return fmt.Errorf("offset %d: JSON is nested more than %d levels deep", i, maxDepth)
			}
		case '}', ']':
			depth--
		}
	}
	return nil
}

// encoded is json.Marshal without HTML escaping, since many special tokens contain < and >.
func encoded(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}
