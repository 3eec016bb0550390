package family

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// settings is a JSON object in a model directory. Each of its keys must be read ([get], size, oneOf), restricted to some values (only),
// or declared harmless. Any other key is rejected, since it may change the result, or at least reported: see [directory.unread]. A null counts as absent, and keys that begin with an
// underscore are metadata. A method that fails records the error in the directory and returns a usable value, so that a family needs no
// error handling.
type settings struct {
	dir    *directory
	path   string // precedes a key in messages: "config.json: " or "config.json: rope_scaling."
	values map[string]json.RawMessage
	known  map[string]bool
	nulls  map[string]bool // the keys that are set to null; for a few keys, transformers treats null and absent differently

	assumed map[string]any // the defaults that were used for absent keys; an export writes them out
}

// parse returns the settings in a JSON object.
func (d *directory) parse(path string, object []byte) *settings {
	s := &settings{dir: d, path: path, known: map[string]bool{}, nulls: map[string]bool{}, assumed: map[string]any{}}
	if object != nil {
		if err := json.Unmarshal(object, &s.values); err != nil {
			d.fail(fmt.Errorf("%s: expected a JSON object: %w", cmp.Or(strings.TrimRight(path, ":. "), ConfigFile), err))
		}
	}
	for key, v := range s.values {
		s.nulls[key] = string(v) == "null"
	}
	maps.DeleteFunc(s.values, func(key string, _ json.RawMessage) bool { return s.nulls[key] || strings.HasPrefix(key, "_") })
	d.opened = append(d.opened, s)
	return s
}

// inherit moves the keys of other to s, except for those that s has.
func (s *settings) inherit(other *settings) {
	all := map[string]json.RawMessage{}
	maps.Copy(all, other.values)
	maps.Copy(all, s.values)
	s.values, other.values = all, nil
}

// has reports whether a key is set.
func (s *settings) has(key string) bool { return s.values[key] != nil }

// get returns the value of a key, or fallback if it is not set.
func get[T any](s *settings, key string, fallback T) T {
	s.known[key] = true
	var v T
	if !s.has(key) {
		s.assumed[key] = fallback
		return fallback
	}
	if json.Unmarshal(s.values[key], &v) != nil {
		s.reject(key, "a value of type %T", v)
		return fallback
	}
	return v
}

// maxSize limits sizes, so that their products don't overflow.
const maxSize = 1 << 24

// size returns a positive integer. With the fallback 0, the key is required.
func (s *settings) size(key string, fallback int) int { return s.between(key, fallback, 1, maxSize) }

// count is size for a number of layers.
func (s *settings) count(key string, fallback int) int { return s.between(key, fallback, 1, 1000) }

func (s *settings) between(key string, fallback, least, most int) int {
	n := get(s, key, fallback)
	if n < least || n > most {
		s.reject(key, "an integer from %d to %d", least, most)
		return least
	}
	return n
}

// minEpsilon is a lower limit of positive numbers that remain positive in float32.
const minEpsilon = 1e-30

// number returns a number in a range. With a fallback outside the range, the key is required.
func (s *settings) number(key string, fallback, least, most float64) float64 {
	v := get(s, key, fallback)
	if v < least || v > most {
		s.reject(key, "a number from %g to %g", least, most)
		return least
	}
	return v
}

// oneOf returns a string that must be one of allowed.
func (s *settings) oneOf(key, fallback string, allowed ...string) string {
	v := get(s, key, fallback)
	if !slices.Contains(allowed, v) {
		s.reject(key, "%s", strings.Join(allowed, ", "))
		return allowed[0]
	}
	return v
}

// only rejects a key that is set to anything but the allowed values.
func (s *settings) only(key string, allowed ...any) {
	v := get[any](s, key, nil)
	texts := make([]string, len(allowed))
	for i, a := range allowed {
		var decoded any
		text, err := json.Marshal(a)
		if v == nil || err == nil && json.Unmarshal(text, &decoded) == nil && reflect.DeepEqual(v, decoded) {
			return
		}
		texts[i] = string(text)
	}
	s.reject(key, "%s", strings.Join(texts, " or "))
}

// harmless declares keys that don't change the model's outputs.
func (s *settings) harmless(keys ...string) {
	for _, key := range keys {
		s.known[key] = true
	}
}

// section returns the settings in a nested object, which may be absent.
func (s *settings) section(key string) *settings {
	s.known[key] = true
	return s.dir.parse(s.path+key+".", s.values[key])
}

// reject records that the value of a key is not supported. want is a format for args.
func (s *settings) reject(key, want string, args ...any) {
	s.known[key] = true
	problem := "missing"
	if s.has(key) {
		problem = s.show(key) + " is not supported"
	}
	s.dir.fail(fmt.Errorf("%s%s: %s (want %s)", s.path, key, problem, fmt.Sprintf(want, args...)))
}

// show returns the value of a key for a message.
func (s *settings) show(key string) string {
	var b bytes.Buffer
	_ = json.Compact(&b, s.values[key]) // it has been parsed
	return fmt.Sprintf("%.80s", b.String())
}

// unknown returns an error for each key that nothing has read.
func (s *settings) unknown() (err error) {
	for _, key := range slices.Sorted(maps.Keys(s.values)) {
		if !s.known[key] {
			err = errors.Join(err, fmt.Errorf("%s%s: unknown setting, with the value %s (if it does not change the model's outputs, remove it from a copy of the directory)",
				s.path, key, s.show(key)))
		}
	}
	return err
}
