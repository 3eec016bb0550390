package dlnode_test

import (
	"fmt"
	"go/doc/comment"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// snippets returns the code blocks that follow a phrase in a package comment, with "..." replaced by a check of err.
func snippets(file, phrase string, count int) string {
	parsed := must(parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments|parser.PackageClauseOnly))
	_, text, _ := strings.Cut(parsed.Doc.Text(), phrase)
	var all []string
	for _, block := range new(comment.Parser).Parse(phrase + text).Content {
		if code, ok := block.(*comment.Code); ok {
			all = append(all, strings.ReplaceAll(code.Text, "\n...\n", "\ncheck(err)\n"))
		}
	}
	return strings.Join(all[:count], "")
}

// go doc prints no examples, so its readers copy the code in the package comments.
func TestTheCodeInPackageCommentsRuns(t *testing.T) {
	longtest.Only(t)
	program := `package main; import ("context"; "fmt"; "log"; "sync")`
	for _, name := range strings.Fields("cluster dataset infer job nn optim train tune/search") {
		program += fmt.Sprintf("\nimport %q", "github.com/dlnode/dlnode/"+name)
	}
	program += `
		func check(err error) { if err != nil { log.Fatal(err) } }
		func main() {
			ctx, x, y := context.Background(), [][]float64{}, []int{}
			for i := range 100 { x, y = append(x, []float64{float64(i%7) / 7, float64(i % 2)}), append(y, i%2) }
	`
	for _, code := range []string{
		snippets("doc.go", "This learns", 1),
		snippets("train/doc.go", "# Data in memory", 2),
		snippets("tune/search/search.go", "A search is", 1) + "check(err)\n" +
			snippets("infer/model.go", "data in memory", 1),
		snippets("job/job.go", "# Jobs in Go", 1) + snippets("nn/doc.go", "# Layers for a job", 1) +
			snippets("optim/optim.go", "For a job", 1) + "_, _, err := j.Complete(); check(err)",
	} {
		program += "{\n" + code + "\n}\n"
	}
	dir := t.TempDir()
	source, binary := filepath.Join(dir, "main.go"), filepath.Join(dir, "main.exe")
	check(os.WriteFile(source, []byte(program+"}\n"), 0o644))
	if out, err := exec.Command("go", "build", "-o", binary, source).CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	run := exec.Command(binary)
	run.Dir = dir
	out, err := run.CombinedOutput()
	hashes := regexp.MustCompile(`[0-9a-f]{64}`).FindAllString(string(out), -1)
	if err != nil || len(hashes) != 4 || len(slices.Compact(hashes)) != 1 {
		t.Errorf("want one model from Fit and three nodes, got the error %v and\n%s", err, out)
	}
}
