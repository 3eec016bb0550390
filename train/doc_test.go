package train_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"
)

// go doc shows neither the fields nor the methods of an alias, and users can't look up an internal package.
func TestNoAliasNamesAnInternalType(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	aliases := 0
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		internal := map[string]bool{}
		for _, i := range file.Imports {
			path := strings.Trim(i.Path.Value, `"`)
			if i.Name != nil {
				internal[i.Name.Name] = strings.Contains(path, "/internal/")
			} else {
				internal[filepath.Base(path)] = strings.Contains(path, "/internal/")
			}
		}
		ast.Inspect(file, func(n ast.Node) bool {
			spec, ok := n.(*ast.TypeSpec)
			if !ok || !spec.Assign.IsValid() || !spec.Name.IsExported() {
				return true
			}
			aliases++
			if target, ok := spec.Type.(*ast.SelectorExpr); !ok || internal[target.X.(*ast.Ident).Name] {
				t.Errorf("%s: %s must be a real type, or an alias for a type of a public package", name, spec.Name)
			}
			return true
		})
	}
	if aliases == 0 {
		t.Error("no alias was found")
	}
}
