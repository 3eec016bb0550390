package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// otherSystems are those, beside Linux, on which dlnode runs.
var otherSystems = []string{"GOOS=darwin GOARCH=arm64", "GOOS=windows GOARCH=amd64"}

// The types are checked from the sources, which takes seconds; make other-systems compiles all libraries too, which takes
// minutes.
func TestEachPackageCompilesOnOtherSystems(t *testing.T) {
	longtest.Only(t)
	defer debug.SetGCPercent(debug.SetGCPercent(300)) // nearly all that is allocated stays live
	ours, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	for _, target := range otherSystems {
		t.Run(target, func(t *testing.T) {
			list, err := packages.Load(&packages.Config{
				Mode:  packages.NeedName | packages.NeedFiles | packages.NeedImports | packages.NeedDeps | packages.NeedTypes | packages.NeedSyntax,
				Dir:   root,
				Env:   environment(target),
				Tests: true,

				ParseFile: withBodiesIn(ours),
			}, "./...")
			if err != nil {
				t.Fatal(err)
			}
			packages.Visit(list, nil, func(p *packages.Package) {
				for _, err := range p.Errors {
					if err.Kind != packages.TypeError || strings.HasPrefix(err.Pos, ours+string(filepath.Separator)) {
						t.Errorf("%s: %v", p.PkgPath, err)
					}
				}
			})
		})
	}
}

// withBodiesIn returns a parser that drops the function bodies of files outside of dir. The libraries then have type errors, such as
// unused imports, but their declarations are intact.
func withBodiesIn(dir string) func(*token.FileSet, string, []byte) (*ast.File, error) {
	return func(fset *token.FileSet, name string, src []byte) (*ast.File, error) {
		file, err := parser.ParseFile(fset, name, src, parser.SkipObjectResolution)
		if err != nil || strings.HasPrefix(name, dir+string(filepath.Separator)) {
			return file, err
		}
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok {
				f.Body = nil
			}
		}
		return file, nil
	}
}
