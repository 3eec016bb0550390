package arch

import (
	"path"
	"slices"
	"strings"
	"testing"
)

func TestImportsFollowTheLayers(t *testing.T) {
	for _, s := range sources(t) {
		report(t, importProblems(s))
	}
}

func TestEachLibraryIsImportedInOnePlace(t *testing.T) {
	for _, s := range sources(t) {
		report(t, libraryProblems(s))
	}
}

func TestPurePackagesHaveNoSideEffects(t *testing.T) {
	met := map[string]bool{}
	for _, s := range sources(t) {
		for _, pattern := range pure {
			if !s.test && !exemptFromPurity[s.path] && match(pattern, s.path) {
				met[pattern] = true
				report(t, purityProblems(s))
			}
		}
	}
	for _, pattern := range pure {
		if !met[pattern] {
			t.Errorf("no file matches %s: the list of pure packages is out of date", pattern)
		}
	}
}

func TestOnlyTheCommandExitsOrReadsTheEnvironment(t *testing.T) {
	for _, s := range sources(t) {
		report(t, processProblems(s))
	}
}

func TestPackagesLinkNoLibraryThatTheyPromiseToDoWithout(t *testing.T) {
	for dir, libraries := range withoutLibraries {
		if !slices.ContainsFunc(sources(t), func(s source) bool { return s.dir() == dir }) {
			t.Errorf("%s is no package", dir)
		}
		report(t, linkProblems(sources(t), dir, libraries))
	}
	if len(linkProblems(sources(t), "train", networkLibraries)) == 0 {
		t.Error("the check does not find that train links gRPC")
	}
}

// match reports whether a pattern of the tables names a file.
func match(pattern, file string) bool {
	if strings.HasSuffix(pattern, "/") {
		return strings.HasPrefix(file, pattern)
	}
	ok, err := path.Match(pattern, file)
	if err != nil {
		panic("arch: " + err.Error())
	}
	return ok
}

func matchAny(patterns []string, file string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return match(p, file) })
}

func TestEachRuleReportsCodeThatBreaksIt(t *testing.T) {
	for _, c := range []struct{ file, source, want string }{
		{"nn/x.go", `import _ "github.com/dlnode/dlnode/optim"`, "nn and optim may not import each other"},
		{"nn/x_test.go", `import _ "github.com/dlnode/dlnode/optim"`, "nn and optim may not import each other"},
		{"internal/engine/step/x.go", `import _ "github.com/dlnode/dlnode/internal/node/agent"`, "step may not import internal/node/agent"},
		{"tune/x.go", `import _ "github.com/dlnode/dlnode/tune/search"`, "tune may not import tune/search"},
		{"nn/x.go", `import _ "github.com/dlnode/dlnode/train"`, "nn may not import train"},
		{"internal/engine/step/x.go", `import _ "github.com/dlnode/dlnode/internal/compute/device/gpu"`, "back end"},
		{"internal/engine/traced/x.go", `import _ "github.com/dlnode/dlnode/internal/sys/card/remote"`, "back end"},
		{"novel/x.go", ``, "package novel is in no layer"},
		{"cluster/seeds.go", `import _ "github.com/hashicorp/memberlist"`, "may not be imported here"},
		{"train/x.go", `import _ "google.golang.org/grpc/codes"`, "may not be imported here"},
		{"nn/x.go", `import _ "gonum.org/v1/gonum/mat"`, "may not be imported here"},
		{"nn/x.go", `import _ "net/http"`, "imports net/http"},
		{"nn/x.go", `import _ "math/rand/v2"`, "imports math/rand/v2"},
		{"internal/net/view/x.go", `import clock "time"; var now = clock.Now()`, "uses time.Now"},
		{"shard/x.go", `import "math"; var one = math.Exp(0)`, "uses math.Exp"},
		{"nn/x.go", `import "math"; var one = math.FMA(1, 1, 0)`, "uses math.FMA"},
		{"optim/x.go", `func f() { go f() }`, "starts a goroutine"},
		{"optim/x.go", `var c chan int`, "uses a channel"},
		{"train/x.go", `import "os"; func f() { os.Exit(1) }`, "only the command uses os.Exit"},
		{"dataset/x.go", `import "os"; var home = os.Getenv("HOME")`, "only the command uses os.Getenv"},
		{"cmd/dlnode/x.go", `import _ "github.com/dlnode/dlnode/internal/node/startup"`, "the command may not import"},
		{"observe/x.go", `const name = "scores.json"`, "only package rundir names scores.json"},
		{"observe/x.go", `var dir = filepath.Join("a", "checkpoints")`, "only package rundir builds paths"},
		{"observe/x.go", `var file = filepath.Join("a", rundir.JournalName)`, "only package rundir builds paths"},
		{"internal/engine/step/x.go", `var isExact = t.Job.Sync == nil`, "only the files of the scheme use Sync"},
		{"internal/engine/step/x.go", `var r = stepping.(*rounds)`, "only the files of the scheme use rounds"},
	} {
		s, err := parse(c.file, []byte("package x; "+c.source))
		if err != nil {
			t.Fatal(err)
		}
		problems := strings.Join(slices.Concat(
			importProblems(s), libraryProblems(s), purityProblems(s), processProblems(s),
			layoutProblems(s), commandProblems(s), schemeProblems(s)), "\n")
		if !strings.Contains(problems, c.want) {
			t.Errorf("%s with %q: problems %q, want one that says %q", c.file, c.source, problems, c.want)
		}
	}
}

func TestAVariableNamedLikeAPackageIsAllowed(t *testing.T) {
	s, err := parse("internal/net/view/x.go", []byte(`package x; import "time"
		type clock struct{ Now func() int }
		func f(time clock) int { return time.Now() }
		var d time.Duration`))
	if err != nil {
		t.Fatal(err)
	}
	if bad := purityProblems(s); len(bad) > 0 {
		t.Errorf("problems reported for a parameter: %q", bad)
	}
}
