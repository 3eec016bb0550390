package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func serviceCommand(t *testing.T, args ...string) *cobra.Command {
	t.Helper()
	c := newServiceCommand(quietMain())
	check(t, c.ParseFlags(args))
	return c
}

func TestServicePassesTheFlagsOfRun(t *testing.T) {
	t.Parallel()
	c := serviceCommand(t, "--join", "10.0.0.1,10.0.0.2", "--join=c", "--secret-file", "s", "--data", "peers", "--checkpoints", "shared", "--threads", "3")
	here, err := filepath.Abs("shared")
	check(t, err)
	want := "--checkpoints=" + here + " --data=peers --join=10.0.0.1,10.0.0.2,c --threads=3"
	if got := strings.Join(serviceFlags(c.Flags()), " "); got != want {
		t.Errorf("flags %s, want %s", got, want)
	}
	if got := strings.Join(serviceFlags(serviceCommand(t, "--data", "https://host/set").Flags()), " "); got != "--data=https://host/set" {
		t.Errorf("an address became %s", got)
	}
	both := serviceCommand(t, "--checkpoints", "s3://models/first", "--checkpoints", "shared")
	if got := strings.Join(serviceFlags(both.Flags()), " "); got != "--checkpoints="+here+" --checkpoints=s3://models/first" {
		t.Errorf("a directory and a bucket became %s", got)
	}
}

// Each value is what systemd 252 splits into the arguments on its left.
func TestServiceQuotesForSystemd(t *testing.T) {
	t.Parallel()
	for want, args := range map[string][]string{
		`"--join=a,b --threads=1"`:               {"--join=a,b", "--threads=1"},
		`"\"--zone=rack 1 \\\"a\\\" \$x \\\\\""`: {`--zone=rack 1 "a" $x \`},
	} {
		if got := quoted(args); got != want {
			t.Errorf("%q: %s, want %s", args, got, want)
		}
	}
}

func TestServiceWritesWhatItsUnitReads(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, epochs := range []string{"5", "6"} { // the second call replaces the first one's files
		job := writeFile(t, dir, "from.yaml", "epochs: "+epochs+"\n")
		c := serviceCommand(t, "--insecure", "--expect="+epochs)
		check(t, writeService(quietMain(), filepath.Join(dir, "etc"), "mnist", job, c.Flags()))
		for name, want := range map[string]string{"mnist.yaml": "epochs: " + epochs, "mnist.env": `DLNODE_FLAGS="--expect=` + epochs + ` --insecure=true"`} {
			b, err := os.ReadFile(filepath.Join(dir, "etc", name))
			if err != nil || !strings.Contains(string(b), want+"\n") {
				t.Errorf("%s has %q (%v), want %s", name, b, err, want)
			}
		}
	}
	if files, err := os.ReadDir(filepath.Join(dir, "etc")); err != nil || len(files) != 2 {
		t.Errorf("files: %v (%v), want 2", files, err)
	}
}

func TestServiceNames(t *testing.T) {
	t.Parallel()
	if name, err := serviceName("jobs/mnist-2.yaml"); name != "mnist-2" || err != nil {
		t.Errorf("%q, %v", name, err)
	}
	for _, path := range []string{"my job.yaml", ".yaml", "a@b.yaml", "ü.yaml"} {
		if name, err := serviceName(path); err == nil {
			t.Errorf("%s gives %q, want an error", path, name)
		}
	}
}

// The unit has to start again after the exit codes that may pass, and after no other.
func TestUnitKnowsTheExitCodes(t *testing.T) {
	t.Parallel()
	b, err := os.ReadFile("../../deploy/systemd/dlnode@.service")
	check(t, err)
	for _, want := range []string{
		"Restart=on-failure", "RestartPreventExitStatus=2 3 4 5 6", "--left-code=75 ", "RestartForceExitStatus=75", "SuccessExitStatus=75",
		serviceDir + "/%i.yaml", serviceDir + "/%i.env", serviceDir + "/%i.aws",
	} {
		if !strings.Contains(string(b), want) {
			t.Errorf("the unit lacks %s", want)
		}
	}
}
