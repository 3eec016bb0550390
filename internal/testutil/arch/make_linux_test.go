package arch

import (
	"os/exec"
	"strings"
	"testing"
)

// make 3.81 always passes only -c to the shell, as a later version does with this .SHELLFLAGS.
func TestNoRecipeHidesAFailureFromAnOldMake(t *testing.T) {
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip(err)
	}
	for recipe, passes := range map[string]bool{
		"true | true; true": true,
		"false; true":       false,
		"false | true":      false,
		"echo $$misspelled": false,
	} {
		cmd := exec.Command("make", "-f", "Makefile", "-f", "-", ".SHELLFLAGS=-c", "probe")
		cmd.Dir = root
		cmd.Env = append(cmd.Environ(), "MAKEFLAGS=") // of the make that runs the tests
		cmd.Stdin = strings.NewReader("probe:\n\t" + recipe + "\n")
		if out, err := cmd.CombinedOutput(); (err == nil) != passes {
			t.Errorf("the recipe %q: %v\n%s", recipe, err, out)
		}
	}
}
