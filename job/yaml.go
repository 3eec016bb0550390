package job

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/format/charset"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// document parses the only YAML document of a file. It returns nil after an error.
func (d *decoder) document(data []byte) *yaml.Node {
	data, _, err := charset.Decode(data, "")
	if err != nil {
		d.fail(1, "", "%v (want UTF-8)", err)
		return nil
	}
	if err := files.CheckValues(data, files.YAMLValue); err != nil {
		d.fail(1, "", "%v", err)
		return nil
	}
	data = asYAML11(data)
	root, failed := d.root(data)
	if failed == nil && !typographic(root) {
		return root
	}
	// Formatting added by browsers, editors and chats is removed only if the file cannot be parsed as it is.
	if mended := withoutTypography(withoutMarkdown(data)); !bytes.Equal(mended, data) {
		if root, again := d.root(mended); again == nil {
			return root
		} else if failed != nil {
			failed = again
		}
	}
	d.errs = append(d.errs, failed...)
	return root
}

// root parses a document and returns its top-level map.
func (d *decoder) root(data []byte) (*yaml.Node, Errors) {
	dec := yaml.NewDecoder(bytes.NewReader(data))
	var doc, second yaml.Node
	err := dec.Decode(&doc)
	if errors.Is(err, io.EOF) || err == nil && doc.Content[0].ShortTag() == "!!null" {
		return nil, d.problem(1, "the file is empty (want a map of "+field.Either(topLevel())+")")
	}
	if err != nil {
		return nil, d.syntax(err)
	}
	top := doc.Content[0]
	d.lines[""] = top.Line
	if top.Kind == yaml.ScalarNode { // such as a table
		return nil, d.problem(top.Line, "not a job file: expected fields such as data and model (dlnode init writes a job for a table or a folder)")
	}
	if top.Kind != yaml.MappingNode {
		return nil, d.problem(top.Line, seen(top)+" (want a map of "+field.Either(topLevel())+")")
	}
	switch err := dec.Decode(&second); {
	case err == nil && second.Content[0].ShortTag() != "!!null": // a trailing --- starts an empty document
		return nil, d.problem(second.Content[0].Line, "a second document starts here (want one job in a file)")
	case err != nil && !errors.Is(err, io.EOF):
		return nil, d.syntax(err)
	}
	if failed := d.checkAliases(top); failed != nil {
		return nil, failed
	}
	return top, nil
}

func (d *decoder) problem(line int, text string) Errors {
	return Errors{{File: d.file, Line: line, Problem: text}}
}

func topLevel() []string { return names(fieldsOf(reflect.ValueOf(&Job{}).Elem())) }

// yaml12 matches a YAML 1.2 directive, which only comments and other directives may precede.
var yaml12 = regexp.MustCompile(`\A((?:[ \t]*(?:#.*|%.*)?\r?\n)*%YAML[ \t]+1)\.[2-9]`)

// asYAML11 rewrites a version directive, since the parser rejects 1.2. The syntax is the same, and [decoder.decimal] handles
// the difference in numbers.
func asYAML11(data []byte) []byte { return yaml12.ReplaceAll(data, []byte("$1.1")) }

// yamlError matches an error of the YAML parser.
var yamlError = regexp.MustCompile(`^yaml: (?:line (\d+): )?(.*)$`)

// syntax converts an error of the YAML parser.
func (d *decoder) syntax(err error) Errors {
	line, problem := 1, err.Error()
	if m := yamlError.FindStringSubmatch(problem); m != nil {
		problem = m[2]
		if n, err := strconv.Atoi(m[1]); err == nil {
			line = n
			if parserProblem.MatchString(problem) {
				line++
			}
		}
	}
	if strings.Contains(problem, "expected ':'") {
		problem += " followed by a space, as in epochs: 5"
	}
	return d.problem(line, "invalid YAML: "+problem)
}

// parserProblem matches errors of the YAML parser's second stage, which counts lines
// from 0. The first stage counts them from 1.
var parserProblem = regexp.MustCompile(`^did not find expected (<|node|key|',' or|'-' indicator)|^found (undefined tag|duplicate %)`)

// leadingZeros matches integers that YAML 1.1 reads as octal.
var leadingZeros = regexp.MustCompile(`^([-+]?)0+([0-9_]+)$`)

// resolve returns the node that an alias refers to.
func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// decimal strips the leading zeros of a number, so that 010 is ten, as in YAML 1.2. Other nodes are returned unchanged.
func (d *decoder) decimal(n *yaml.Node) *yaml.Node {
	if n.Kind != yaml.ScalarNode || n.Style != 0 || n.ShortTag() == "!!str" || !leadingZeros.MatchString(n.Value) {
		return n
	}
	d.zeros = true
	if d.octal {
		return n
	}
	number := *n
	number.Tag, number.Value = "!!int", leadingZeros.ReplaceAllString(n.Value, "$1$2")
	return &number
}

// unquoted converts a quoted number to a number. Other nodes are returned unchanged.
func unquoted(n *yaml.Node) *yaml.Node {
	if n.ShortTag() != "!!str" || n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) == 0 {
		return n
	}
	plain := &yaml.Node{Kind: yaml.ScalarNode, Value: n.Value, Line: n.Line, Column: n.Column}
	if tag := plain.ShortTag(); tag == "!!int" || tag == "!!float" {
		return plain
	}
	return n
}
