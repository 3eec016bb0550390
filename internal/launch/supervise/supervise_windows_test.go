package supervise

import (
	"os"
	"os/exec"
	"testing"

	"github.com/dlnode/dlnode/internal/sys/proc"
)

// The test binary is also the node: if childEnv is set, it starts as dlnode does, and plays the part named there.
const childEnv = "SUPERVISE_TEST_PART"

func TestMain(m *testing.M) {
	switch part := os.Getenv(childEnv); {
	case part == "":
		m.Run()
	case proc.PrepareCrash(os.Getenv):
		os.Exit(Init(os.Args).Status)
	case part == "usage":
		os.Exit(proc.ExitCode(2, os.Getenv))
	case part == "work":
		AwaitParent(os.Stdin)
	default:
		panic(part)
	}
}

func TestAShellTellsACrashFromAUsageError(t *testing.T) {
	for part, want := range map[string]int{"work": 0, "usage": 2, "crash": 134} {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), childEnv+"="+part)
		if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != want {
			t.Errorf("%s: %v, want status %d\n%s", part, err, want, out)
		}
	}
}

func TestASupervisorTellsHowItsNodesEnd(t *testing.T) {
	s, err := Start(Config{LogDir: t.TempDir(), Command: func(id string, _ int) Command {
		return Command{Argv: os.Args[:1], Env: []string{childEnv + "=" + id}}
	}}, "work", "usage", "crash")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.Leave("work"); err != nil {
		t.Fatal(err)
	}
	if got := s.Wait(); !got[0].Last.OK() || got[1].Last.Status != 2 || !got[2].Last.Crashed() {
		t.Errorf("%+v", got)
	}
}
