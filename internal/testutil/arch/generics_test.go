package arch

import (
	"bytes"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// Go compiles the methods of an instantiated generic type in each package that reaches it through a field, a method or
// an inlined function. Those of parquet-go take a second for each package, and again for its tests.
func TestOnlyImportersOfParquetCompileItsGenericTypes(t *testing.T) {
	longtest.Only(t) // compiles the program
	const library = "github.com/parquet-go/parquet-go"
	const symbol = library + "/encoding/thrift.(*Slice[go.shape."
	const format = `{{if and .Module .Module.Main}}{{.ImportPath}}	{{.Export}}	{{join .Imports "\t"}}{{end}}`
	cmd := exec.Command("go", "list", "-export", "-deps", "-f", format, "./cmd/dlnode")
	cmd.Dir, cmd.Stderr = root, os.Stderr
	list, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	found := false
	for line := range strings.Lines(string(list)) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		name, archive, imports := fields[0], fields[1], fields[2:]
		compiled, err := os.ReadFile(archive)
		switch {
		case err != nil:
			t.Fatal(err)
		case !bytes.Contains(compiled, []byte(symbol)):
		case slices.Contains(imports, library):
			found = true
		default:
			t.Errorf("%s compiles the generic types of %s: see fileOf in internal/data/table", name, library)
		}
	}
	if !found {
		t.Errorf("no importer of the library has a symbol that starts with %s: update this test", symbol)
	}
}
