package arch

import (
	"os"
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
	for _, target := range otherSystems {
		t.Run(target, func(t *testing.T) {
			list, err := packages.Load(&packages.Config{
				Mode:  packages.NeedName | packages.NeedFiles | packages.NeedImports | packages.NeedDeps | packages.NeedTypes | packages.NeedSyntax,
				Dir:   root,
				Env:   append(append(os.Environ(), "CGO_ENABLED=0"), strings.Fields(target)...),
				Tests: true,
			}, "./...")
			if err != nil {
				t.Fatal(err)
			}
			packages.Visit(list, nil, func(p *packages.Package) {
				for _, err := range p.Errors {
					t.Errorf("%s: %v", p.PkgPath, err)
				}
			})
		})
	}
}
