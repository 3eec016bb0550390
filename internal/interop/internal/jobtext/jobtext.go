// Package jobtext formats layers in the compact YAML style of handwritten job files.
package jobtext

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/nn"
)

// entry is a field of a layer.
type entry struct {
	name  string
	value json.RawMessage
}

// entries returns the fields of a layer in order.
func entries(l nn.LayerSpec) (all []entry) {
	b, err := json.Marshal(l)
	if err != nil {
		panic("jobtext: encode a layer: " + err.Error())
	}
	d := json.NewDecoder(bytes.NewReader(b))
	_, err = d.Token() // {
	for err == nil && d.More() {
		var name json.Token
		var e entry
		if name, err = d.Token(); err == nil {
			e.name, _ = name.(string)
			err = d.Decode(&e.value)
			all = append(all, e)
		}
	}
	if err != nil {
		panic("jobtext: decode a layer: " + err.Error())
	}
	return all
}

// Layer formats a layer for a job file, omitting fields that have their default values.
func Layer(l nn.LayerSpec) string {
	standard, _ := nn.NewLayerSpec(l.Kind())
	defaults := entries(standard)
	var fields []string
	for _, e := range entries(l) {
		if slices.ContainsFunc(defaults, func(d entry) bool { return d.name == e.name && bytes.Equal(d.value, e.value) }) {
			continue
		}
		fields = append(fields, e.name+": "+e.text())
	}
	if len(fields) == 0 {
		return l.Kind()
	}
	return l.Kind() + ": {" + strings.Join(fields, ", ") + "}"
}

func (e entry) text() string {
	var word string
	switch {
	case json.Unmarshal(e.value, &word) == nil && e.name == "inputs":
		var names []string
		for _, name := range nn.Names(word).List() {
			names = append(names, Text(name))
		}
		return "[" + strings.Join(names, ", ") + "]"
	case json.Unmarshal(e.value, &word) == nil:
		return Text(word)
	case e.name == "target_shape":
		return strings.ReplaceAll(string(e.value), ",", ", ")
	}
	return short(e.value)
}

// short formats a pair of equal values as a single one, as in kernel_size: 3.
func short(value json.RawMessage) string {
	var pair []json.RawMessage
	if json.Unmarshal(value, &pair) != nil || len(pair) != 2 {
		return strings.ReplaceAll(string(value), ",", ", ")
	}
	a, b := short(pair[0]), short(pair[1])
	if a == b && a[0] != '[' {
		return a
	}
	return "[" + a + ", " + b + "]"
}

// plainText matches what every version of YAML parses as a string without quotes.
var plainText = regexp.MustCompile(`^[A-Za-z_/][A-Za-z0-9_./-]*$`)

// Text formats a string, quoted if YAML requires it.
func Text(s string) string {
	if plainText.MatchString(s) && !slices.Contains([]string{"y", "n", "yes", "no", "on", "off", "true", "false", "null"}, strings.ToLower(s)) {
		return s
	}
	b, _ := json.Marshal(s) // can't fail for a string
	return string(b)
}
