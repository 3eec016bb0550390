// Command list finds the tests that do more when long tests run, so that make test-rest need not repeat the others. It
// prints a pattern for the flag -run of go test, and then the packages of those tests. Run it in the module's root.
//
// A test is listed if it uses package longtest, directly or through other declarations in the test files of its
// directory. Declarations are matched by name alone, so a test may be listed needlessly. TestMain does not count.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
)

func main() {
	tests, err := longTests(os.DirFS("."))
	if err != nil {
		panic(err) // only cmd/dlnode may call os.Exit
	}
	names := slices.Concat(slices.Collect(maps.Values(tests))...)
	slices.Sort(names)
	fmt.Printf("^(%s)$\n", strings.Join(slices.Compact(names), "|"))
	for _, dir := range slices.Sorted(maps.Keys(tests)) {
		fmt.Println("./" + dir)
	}
}

// longTests returns the sorted names of the tests that use package longtest, for each directory of a module with any.
func longTests(module fs.FS) (map[string][]string, error) {
	tests := map[string][]string{}
	err := fs.WalkDir(module, ".", func(dir string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		if dir != "." && !hasPackagesOfModule(module, dir) {
			return fs.SkipDir
		}
		users, err := readUsers(module, dir)
		if names := users.testsUsing(longPackage); names != nil {
			tests[dir] = names
		}
		return err
	})
	return tests, err
}

// hasPackagesOfModule reports whether the pattern ./... includes a subdirectory.
func hasPackagesOfModule(module fs.FS, dir string) bool {
	name := path.Base(dir)
	_, err := fs.Stat(module, path.Join(dir, "go.mod"))
	return err != nil && name != "testdata" && name[0] != '.' && name[0] != '_'
}

const longPackage = "longtest"

// users maps a name to the names of the top-level declarations that mention it.
type users map[string][]string

// readUsers reads the test files of a directory, for all systems.
func readUsers(module fs.FS, dir string) (users, error) {
	paths, err := fs.Glob(module, path.Join(dir, "*_test.go"))
	if err != nil {
		return nil, err
	}
	u := users{}
	for _, name := range paths {
		source, err := fs.ReadFile(module, name)
		if err != nil {
			return nil, err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		ast.Inspect(file, u.addDeclaration)
	}
	return u, nil
}

// addDeclaration records a function or a variable. It is a visitor for ast.Inspect, and stays at the top level.
func (u users) addDeclaration(node ast.Node) bool {
	switch d := node.(type) {
	case *ast.FuncDecl:
		u.addMentions(d.Name.Name, d)
	case *ast.ValueSpec:
		for _, name := range d.Names {
			u.addMentions(name.Name, d)
		}
	default:
		return true
	}
	return false
}

// addMentions records the names in a declaration. longtest.Raced is left out, since it does not depend on long tests.
func (u users) addMentions(user string, declaration ast.Node) {
	ast.Inspect(declaration, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.SelectorExpr:
			return n.Sel.Name != "Raced"
		case *ast.Ident:
			u[n.Name] = append(u[n.Name], user)
		}
		return true
	})
}

var testName = regexp.MustCompile(`^(Test|Fuzz|Example)`)

// testsUsing returns the sorted names of the tests that mention a name, directly or indirectly.
func (u users) testsUsing(name string) (tests []string) {
	seen := map[string]bool{name: true, "TestMain": true}
	for queue := []string{name}; len(queue) > 0; queue = queue[1:] {
		for _, user := range u[queue[0]] {
			if seen[user] {
				continue
			}
			seen[user] = true
			queue = append(queue, user)
			if testName.MatchString(user) {
				tests = append(tests, user)
			}
		}
	}
	slices.Sort(tests)
	return tests
}
