package arch

import (
	"go/ast"
	"go/token"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
)

// goroutineStart returns a place at which a file starts a goroutine, or token.NoPos. Besides go statements,
// it finds the methods Go of sync.WaitGroup and errgroup.Group, and the functions AfterFunc of time and context.
func goroutineStart(s source) (at token.Pos) {
	ast.Inspect(s.file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt:
			at = n.Pos()
		case *ast.CallExpr:
			f, ok := n.Fun.(*ast.SelectorExpr)
			if ok && slices.Contains([]string{"Go", "TryGo", "AfterFunc"}, f.Sel.Name) {
				at = n.Pos()
			}
		}
		return !at.IsValid()
	})
	return at
}

// outsideImport returns a place at which a file imports a package for processes or sockets, or token.NoPos.
func outsideImport(s source) (at token.Pos) {
	packages := []string{
		"net", "net/http/httptest", "os/exec", module + "/internal/testutil/rig",
		"github.com/rogpeppe/go-internal/testscript",
	}
	s.imports(func(pos token.Pos, imported string) {
		if slices.Contains(packages, imported) {
			at = pos
		}
	})
	return at
}

// makeList returns the directories of the packages in a variable of the Makefile.
func makeList(t *testing.T, variable string) (dirs []string) {
	t.Helper()
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip(err)
	}
	cmd := exec.Command("make", "--no-print-directory", "-f", "Makefile", "-f", "-", "probe")
	cmd.Dir = root
	cmd.Env = slices.DeleteFunc(cmd.Environ(), func(setting string) bool { // of the make that runs the tests
		name, _, _ := strings.Cut(setting, "=")
		return slices.Contains([]string{"MAKEFLAGS", "RACED", "STRESSED"}, name)
	})
	cmd.Stdin = strings.NewReader("probe:\n\t@echo $(" + variable + ")\n")
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	for pattern := range strings.FieldsSeq(string(out)) {
		dirs = append(dirs, path.Clean(pattern))
	}
	return dirs
}

// unlistedPackages returns a problem for each package that a list lacks although need finds a place in it, and for each
// listed package without tests.
func unlistedPackages(all []source, variable string, listed []string, need func(source) token.Pos) (bad []string) {
	var reported []string
	for _, s := range all {
		if at := need(s); at.IsValid() && !slices.Contains(listed, s.dir()) && !slices.Contains(reported, s.dir()) {
			reported = append(reported, s.dir())
			bad = append(bad, s.at(at, "add ./%s to %s in the Makefile", s.dir(), variable))
		}
	}
	for _, dir := range listed {
		if !slices.ContainsFunc(all, func(s source) bool { return s.test && s.dir() == dir }) {
			bad = append(bad, dir+" is in "+variable+", but has no tests")
		}
	}
	return bad
}

func needsRace(s source) token.Pos {
	if s.test {
		return token.NoPos
	}
	return goroutineStart(s)
}

func needsStress(s source) token.Pos {
	if !s.test {
		return needsRace(s)
	}
	return max(goroutineStart(s), outsideImport(s))
}

func TestTheRaceDetectorCoversEachPackageThatStartsGoroutines(t *testing.T) {
	report(t, unlistedPackages(sources(t), "RACED", makeList(t, "RACED"), needsRace))
}

func TestStressCoversEachTestWithGoroutinesProcessesOrSockets(t *testing.T) {
	report(t, unlistedPackages(sources(t), "STRESSED", makeList(t, "STRESSED"), needsStress))
}

func TestEachWayToStartAGoroutineIsFound(t *testing.T) {
	for code, want := range map[string]bool{
		"func f() { go f() }":                         true,
		"func f() { defer func() { group.Go(f) }() }": true,
		"func f() { time.AfterFunc(1, f) }":           true,
		"func f() { f() }":                            false,
	} {
		s, err := parse("novel/x.go", []byte("package x\n"+code))
		if err != nil {
			t.Fatal(err)
		}
		if problems := unlistedPackages([]source{s}, "RACED", nil, needsRace); (problems != nil) != want {
			t.Errorf("%s: the problems are %q", code, problems)
		}
	}
}
