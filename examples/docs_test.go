package examples

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// program matches a Go program in a page and the output that the page shows for it.
var program = regexp.MustCompile("(?s)```go\n(package main\n.*?)```\n.*?```text\n(.*?)```")

// jobFile matches the job file that the first program reads.
var jobFile = regexp.MustCompile("(?s)```yaml\n(.*?)```")

func TestProgramsInTheDocsPrintWhatTheDocsShow(t *testing.T) {
	longtest.Only(t) // links each program
	page := read(t, "../docs/guides/use-from-go.md")
	programs := program.FindAllSubmatch([]byte(page), -1)
	if len(programs) != 1 {
		t.Fatalf("%d programs in docs/guides/use-from-go.md, want 1", len(programs))
	}
	dir, table := t.TempDir(), "rooms,town,price\n"
	for i := range 200 {
		rooms, town := 1+i%7, i%2
		table += fmt.Sprintf("%d,%s,%d\n", rooms, []string{"Ulm", "Bonn"}[town], 50000*rooms+80000*town+i)
	}
	for name, text := range map[string]string{"houses.csv": table, "houses.yaml": jobFile.FindStringSubmatch(page)[1]} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for i, p := range programs {
		source, binary := filepath.Join(dir, fmt.Sprintf("%d.go", i)), filepath.Join(dir, fmt.Sprint(i))
		if err := os.WriteFile(source, p[1], 0o644); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command("go", "build", "-o", binary, source).CombinedOutput(); err != nil {
			t.Fatalf("go build: %v\n%s", err, out)
		}
		run := exec.Command(binary)
		run.Dir, run.Env = dir, append(os.Environ(), "HOME="+dir, "XDG_CACHE_HOME="+dir) // for the dataset cache
		out, err := run.CombinedOutput()
		if err != nil || string(out) != string(p[2]) {
			t.Errorf("program %d prints (%v)\n%s\nwant\n%s", i+1, err, out, p[2])
		}
	}
}

// goBlock matches a block of Go code in a page.
var goBlock = regexp.MustCompile("(?s)```go\n(.*?)```")

// fragmentProgram declares what the fragments of use-from-go.md take for granted.
const fragmentProgram = `package fragments

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/observe/tensorboard"
	"github.com/dlnode/dlnode/train"
)

func run(ctx context.Context, j *job.Job, cfg train.Config, secret []byte) error {
%s
	return err
}
`

func TestFragmentsInTheDocsCompile(t *testing.T) {
	longtest.Only(t)
	var fragments string
	for _, block := range goBlock.FindAllStringSubmatch(read(t, "../docs/guides/use-from-go.md"), -1) {
		if !strings.HasPrefix(block[1], "package ") {
			fragments += block[1]
		}
	}
	source := filepath.Join(t.TempDir(), "fragments.go")
	if err := os.WriteFile(source, fmt.Appendf(nil, fragmentProgram, fragments), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("go", "build", source).CombinedOutput(); err != nil {
		t.Errorf("go build: %v\n%s", err, out)
	}
}

var (
	code     = regexp.MustCompile("(?s)```.*?```|`[^`\n]*`")
	link     = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading  = regexp.MustCompile(`(?m)^#+ +(.*)$`)
	noAnchor = regexp.MustCompile(`[^\p{L}\p{N}\- _]`)
	testName = regexp.MustCompile(`\bTest[A-Z]\w+`)
	testFunc = regexp.MustCompile(`\nfunc (Test\w+)\(`) // a literal prefix is searched much faster than (?m)^
)

func TestLinksAndTestNamesInTheDocsExist(t *testing.T) {
	var pages []string
	var tests strings.Builder
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && strings.HasPrefix(d.Name(), ".") && path != "..":
			return filepath.SkipDir
		case strings.HasSuffix(path, ".md") && !strings.Contains(path, "testdata"):
			pages = append(pages, path)
		case strings.HasSuffix(path, "_test.go"):
			for _, f := range testFunc.FindAllStringSubmatch(read(t, path), -1) {
				tests.WriteString(f[1] + "\n")
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages {
		text := read(t, page)
		for _, name := range testName.FindAllString(text, -1) {
			if !strings.Contains(tests.String(), name) { // -run takes a part of a name
				t.Errorf("%s names the test %s, which doesn't exist", page, name)
			}
		}
		for _, l := range link.FindAllStringSubmatch(code.ReplaceAllString(text, ""), -1) {
			if problem := follow(t, page, l[1]); problem != "" {
				t.Errorf("%s links to %s: %s", page, l[1], problem)
			}
		}
	}
}

// Messages and comments name pages by their paths from the root of the repository.
func TestPagesThatSourceFilesNameExist(t *testing.T) {
	pageName := regexp.MustCompile(`[\s("'](docs/[\w/-]+\.md(?:#[\w-]+)?)`)
	source := regexp.MustCompile(`(\.(go|py|sh|yaml|proto|js)|Makefile)$`)
	named := 0
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (strings.HasPrefix(d.Name(), ".") && path != ".." || d.Name() == "node_modules"):
			return filepath.SkipDir
		case d.IsDir() || !source.MatchString(path):
			return nil
		}
		for _, name := range pageName.FindAllStringSubmatch(read(t, path), -1) {
			named++
			if problem := follow(t, "../README.md", name[1]); problem != "" {
				t.Errorf("%s names %s: %s", path, name[1], problem)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if named == 0 {
		t.Error("no source file names a page")
	}
}

// follow returns what is wrong with a relative link of a page.
func follow(t *testing.T, page, target string) string {
	if strings.Contains(target, "://") {
		return ""
	}
	file, anchor, _ := strings.Cut(target, "#")
	if file != "" {
		page = filepath.Join(filepath.Dir(page), file)
	}
	if _, err := os.Stat(page); err != nil {
		return "no such file"
	}
	if anchor == "" {
		return ""
	}
	for _, h := range heading.FindAllStringSubmatch(read(t, page), -1) {
		if anchor == strings.ReplaceAll(noAnchor.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-") {
			return ""
		}
	}
	return "no such heading"
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
