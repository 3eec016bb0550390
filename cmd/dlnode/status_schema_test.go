package main

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/jsonschema-go/jsonschema"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/dlnode/dlnode/train"
)

// The schema follows from the type of the status and the comments of its fields. Run this test with -update after a change.
func TestTheStatusSchemaIsCurrent(t *testing.T) {
	t.Parallel()
	s, err := jsonschema.For[train.Status](&jsonschema.ForOptions{TypeSchemas: map[reflect.Type]*jsonschema.Schema{
		reflect.TypeFor[time.Time](): {Type: "string", Format: "date-time"},
		reflect.TypeFor[train.Number](): {AnyOf: []*jsonschema.Schema{
			{Type: "number"}, {Enum: []any{"NaN", "+Inf", "-Inf"}},
		}},
	}})
	check(t, err)
	s.Schema = "https://json-schema.org/draft/2020-12/schema"
	s.Title = "Status of a dlnode node"
	reportComments(t).describe(s, reflect.TypeFor[train.Status]())
	want := new(bytes.Buffer)
	enc := json.NewEncoder(want)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	check(t, enc.Encode(s))
	if *update {
		check(t, os.WriteFile("status.schema.json", want.Bytes(), 0o644))
	} else if diff := cmp.Diff(want.String(), string(statusSchema)); diff != "" {
		t.Errorf("status.schema.json is not current: run go test ./cmd/dlnode -run Schema -update\n%s", diff)
	}
}

// comments has the comment of each field that has one, such as "report.Status.State".
type comments map[string]string

// reportComments reads the field comments of package report, and replaces the names of fields in them by their JSON names.
func reportComments(t *testing.T) comments {
	all, names := comments{}, map[string]string{}
	files, err := filepath.Glob("../../train/report/*.go")
	check(t, err)
	for _, path := range files {
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		check(t, err)
		ast.Inspect(f, func(n ast.Node) bool {
			if spec, ok := n.(*ast.TypeSpec); ok {
				all.read("report."+spec.Name.Name, spec.Type, names)
			}
			return true
		})
	}
	word := regexp.MustCompile(`\b[A-Z][A-Za-z]+\b`)
	for field, text := range all {
		text = strings.NewReplacer("\n", " ", "Task.", "").Replace(text)
		all[field] = word.ReplaceAllStringFunc(text, func(w string) string {
			if name, ok := names[w]; ok {
				return name
			}
			return w
		})
	}
	return all
}

// read takes the comments of a struct, and the JSON names of its fields.
func (c comments) read(owner string, t ast.Expr, names map[string]string) {
	s, ok := t.(*ast.StructType)
	if !ok {
		return
	}
	for _, f := range s.Fields.List {
		for _, name := range f.Names {
			c[owner+"."+name.Name] = strings.TrimSpace(f.Doc.Text() + f.Comment.Text())
			if f.Tag != nil {
				names[name.Name], _, _ = strings.Cut(reflect.StructTag(strings.Trim(f.Tag.Value, "`")).Get("json"), ",")
			}
		}
	}
}

// maxExact is the largest number up to which all integers are exact in programs that read them as floating-point numbers.
const maxExact = 1<<53 - 1

// describe adds the comments to the schema of a type. It allows further fields, which later versions may have.
func (c comments) describe(s *jsonschema.Schema, t reflect.Type) {
	switch t.Kind() {
	case reflect.Pointer:
		c.describe(s, t.Elem())
	case reflect.Slice:
		c.describe(s.Items, t.Elem())
	case reflect.Int, reflect.Uint64:
		s.Maximum = jsonschema.Ptr(float64(maxExact))
	case reflect.Struct:
		s.AdditionalProperties = nil
		for _, f := range reflect.VisibleFields(t) {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			field := s.Properties[name]
			if field == nil {
				continue
			}
			owner := t.FieldByIndex(f.Index[:len(f.Index)-1])
			c.describe(field, f.Type)
			field.Description = c[owner.Type.String()+"."+f.Name]
		}
	}
}

// conforms FILE checks that the status in FILE is as its schema says, and has nothing that is not in the schema.
func conforms(ts *testscript.TestScript, args []string) {
	s := &jsonschema.Schema{}
	ts.Check(json.Unmarshal(statusSchema, s))
	resolved, err := s.Resolve(nil)
	ts.Check(err)
	var status any
	ts.Check(json.Unmarshal([]byte(ts.ReadFile(args[0])), &status))
	ts.Check(resolved.Validate(status))
}
