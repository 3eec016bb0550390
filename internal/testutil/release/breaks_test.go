package release

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"strings"
	"testing"
)

// check type-checks a package p, given its source, and an internal one that it may import.
func check(t *testing.T, source string) map[string]*types.Package {
	t.Helper()
	public, inner, _ := strings.Cut(source, "package internal")
	packages := importing{}
	packages.add(t, "internal", "package internal"+inner)
	packages.add(t, "p", "package p; "+public)
	delete(packages, "internal")
	return packages
}

type importing map[string]*types.Package

func (p importing) Import(path string) (*types.Package, error) {
	return p[strings.TrimPrefix(path, module)], nil
}

func (p importing) add(t *testing.T, path, source string) {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, path+".go", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	if p[path], err = (&types.Config{Importer: p}).Check(module+path, fset, []*ast.File{file}, nil); err != nil {
		t.Fatal(err)
	}
}

func TestWhatBreaksAProgramIsFound(t *testing.T) {
	const moved = `import "` + module + `internal"; type T = internal.Task; func F(T) {}; type I interface { M(*T) }; const C = 1; `
	old := describe(check(t, `type T struct { A int; b int }; func (*T) M() {}; func F(t T) {}; type I interface { M(*T) }; const C = 1`))
	for _, c := range []struct{ now, want string }{
		{`type T struct { b, A int; C string }; func (T) M() {}; func F(other T) {}; type I interface { M(*T) }; const C = 1; var New int`, ""},
		{moved + `package internal; type Task struct { A int }; func (*Task) M() {}`, ""},
		{moved + `package internal; type Task struct { B int }; func (*Task) M() {}`, "p.T.A is gone"},
		{moved + `package internal; type Task struct { A int64 }; func (*Task) M() {}`, "p.T.A has changed"},
		{moved + `package internal; type Task struct { A int }`, "p.T.M is gone"},
		{moved + `package internal; type Task struct { A int; B []int }; func (*Task) M() {}`, "p.T has changed"}, // == no longer compiles
		{`type U struct { A int }; func (*U) M() {}; type T = U; func F(*T) {}; type I interface { M(*T) }; const C = 1`, "p.F has changed"},
		{`type T struct { A int }; func (*T) M() {}; func F(T) {}; type I interface { M(*T); N() }; const C = 1`, "p.I has changed"},
		{`type T struct { A int }; func (*T) M() {}; func F(T) {}; type I interface { M(*T) }; const C = 2`, "p.C has changed"},
	} {
		packages := check(t, c.now)
		bad := strings.Join(breaks(old, describe(packages), packages, nil), "\n")
		if (c.want == "") != (bad == "") || !strings.Contains(bad, c.want) {
			t.Errorf("%s\nis reported as %q, want %q", c.now, bad, c.want)
		}
	}
	if bad := breaks(old, api{}, nil, []string{"p.T", "p.F", "p.I", "p.C"}); len(bad) > 0 {
		t.Errorf("exceptions are reported: %q", bad)
	}
}

func TestANewExportedNameMustBeListed(t *testing.T) {
	old := describe(check(t, `type T struct { A int }`))
	packages := check(t, `type T struct { A, B int }; type U = T; func F() {}; func f() {}`)
	for listed, want := range map[string]string{
		"p.T.B p.U p.F":       "",
		"p":                   "",
		"p.U p.F":             "p.T.B is new",
		"p.T.B p.U":           "p.F is new",
		"p.T.B p.U p.F p.G":   "p.G is released or doesn't exist",
		"p.T.B p.U p.F p.T.A": "p.T.A is released or doesn't exist",
	} {
		bad := strings.Join(unlisted(old, describe(packages), packages, strings.Fields(listed)), "\n")
		if (want == "") != (bad == "") || !strings.Contains(bad, want) {
			t.Errorf("the list %q is reported as %q, want %q", listed, bad, want)
		}
	}
}

func TestADiffHasOnlyTheChangesAndRestoresTheAPI(t *testing.T) {
	old := describe(check(t, `var Kept, Changed, Gone int`))
	now := describe(check(t, `var Kept, Added int; var Changed string`))
	diff := now.diff(old)
	if want := "p.Added: var int\np.Changed: var string\np.Gone: removed\n"; string(diff) != want {
		t.Errorf("the diff is %q, want %q", diff, want)
	}
	if got, err := old.patched(diff); err != nil || !maps.Equal(got, now) {
		t.Errorf("the patched API is %v (%v), want %v", got, err, now)
	}
	if old["p.Gone"] == "" {
		t.Error("patching has changed the earlier API")
	}
}
