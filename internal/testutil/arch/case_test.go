package arch

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
	"golang.org/x/tools/txtar"
)

// The disks of macOS and Windows take such names for one, and that of macOS also ignores the Unicode normal form.
func TestNoTwoFilesDifferOnlyByCase(t *testing.T) {
	report(t, caseProblems(t, os.DirFS(root)))
}

func TestNamesThatDifferOnlyByCaseAreFound(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want int
	}{
		{"x/a.txt", "x/A.txt", 1},
		{"x/BAD/1.txt", "x/bad/2.txt", 1},
		{"x/Data", "x/data/1.txt", 1},
		{"caf\u00e9/1.txt", "cafe\u0301/2.txt", 1},
		{"x/bad/1.txt", "x/bad/2.txt", 0},
		{"x/BAD/1.txt", "y/bad/1.txt", 0},
	} {
		archive := fmt.Appendf(nil, "exec dlnode\n-- %s --\n-- %s --\n", c.a, c.b)
		for where, tree := range map[string]fstest.MapFS{
			"on the disk": {c.a: {}, c.b: {}},
			"in a script": {"testdata/script.txtar": {Data: archive}},
		} {
			if got := caseProblems(t, tree); len(got) != c.want {
				t.Errorf("%s and %s %s: problems %q, want %d", c.a, c.b, where, got, c.want)
			}
		}
	}
}

// notCommitted lists the entries of the checkout's root that git or the user's commands write.
var notCommitted = []string{".git", "bin", "dist", "runs"}

// caseProblems reports the names that collide in a tree, or within one of its txtar files.
func caseProblems(t *testing.T, tree fs.FS) (problems []string) {
	t.Helper()
	var all []string
	err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && slices.Contains(notCommitted, name) {
			return fs.SkipDir
		}
		all = append(all, name)
		if path.Ext(name) != ".txtar" {
			return nil
		}
		text, err := fs.ReadFile(tree, name)
		for _, file := range txtar.Parse(text).Files {
			all = append(all, path.Join(name, file.Name))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	fold := cases.Fold()
	spellings := map[string]string{} // of each path and its directories, by the folded form
	for _, name := range all {
		prefix := ""
		for part := range strings.SplitSeq(name, "/") {
			prefix = path.Join(prefix, part)
			key := norm.NFC.String(fold.String(prefix))
			if first, ok := spellings[key]; ok && first != prefix {
				problems = append(problems, fmt.Sprintf("%s and %s are one name on a case-insensitive disk", first, prefix))
				break
			}
			spellings[key] = prefix
		}
	}
	slices.Sort(problems)
	return slices.Compact(problems)
}
