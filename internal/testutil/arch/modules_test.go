package arch

import (
	"flag"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// modulesFile lists the modules that the program and its child for GPUs link on any system, one per line.
const modulesFile = "testdata/modules.txt"

var update = flag.Bool("update", false, "rewrite "+modulesFile)

func TestTheLinkedModulesAreListed(t *testing.T) {
	if !*update {
		longtest.Only(t) // loads the import graph three times
	}
	var linked []string
	for _, target := range append([]string{"GOOS=linux GOARCH=amd64"}, otherSystems...) {
		cmd := exec.Command("go", "list", "-deps", "-f", "{{with .Module}}{{if not .Main}}{{.Path}}{{end}}{{end}}", "./cmd/dlnode")
		if !strings.Contains(target, "GOOS=") || strings.Contains(target, "GOOS=linux") {
			cmd.Args = append(cmd.Args, "./cmd/dlnode-card")
		}
		cmd.Dir, cmd.Env, cmd.Stderr = root, environment(target), os.Stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s %s: %v", target, cmd, err)
		}
		linked = append(linked, strings.Fields(string(out))...)
	}
	slices.Sort(linked)
	linked = slices.Compact(linked)
	if *update {
		if err := os.WriteFile(modulesFile, []byte(strings.Join(linked, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	listed, err := os.ReadFile(modulesFile)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Fields(string(listed)), linked); diff != "" {
		t.Errorf("the modules differ from %s (-listed +linked); if that is intended, run make modules:\n%s", modulesFile, diff)
	}
}

// environment returns the environment of a go command that builds for a target, such as "GOOS=darwin GOARCH=arm64". The default
// system is Linux.
func environment(target string) []string {
	return append(append(os.Environ(), "GOOS=linux", "CGO_ENABLED=0", "GOWORK=off"), strings.Fields(target)...)
}
