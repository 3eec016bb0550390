//go:build unix

package e2e

import (
	"flag"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

var (
	wine       = flag.String("wine", "wine", "the command that runs -windows")
	windowsExe = flag.String("windows", "", "the program for Windows")
)

// Each of the two nodes is killed once. The node on Windows computes the last steps alone, and Linux verifies its checkpoints.
func TestWindowsAndLinuxComputeOneModel(t *testing.T) {
	if *windowsExe == "" {
		t.Skip("make wine runs this test")
	}
	needProgram(t)
	f := newRun(t, wholeJob(t, "cnn", 60, 88, 5))
	f.brake()
	secret := strings.Repeat("s3cret-one", 8) // each system has a local secret of its own
	onWindows := rig.Node{Through: []string{*wine}, Program: *windowsExe, Secret: secret}
	nodes := f.launchEach(rig.Node{Secret: secret}, onWindows)
	linux, windows := nodes[0], nodes[1]
	windows.awaitWorld(2)
	windows.kill()
	linux.awaitWorld(1)
	windows = windows.restart()
	windows.awaitWorld(2)
	linux.kill()
	f.finish()
	linux.restart().finish()
	dlnode(t, "checkpoint", "verify", filepath.Join(f.dir, windows.ID))
}
