package remote

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

const (
	programName  = "dlnode-card"
	howToInstall = "run `go install github.com/dlnode/dlnode/cmd/dlnode-card@latest`"
)

// openProgram returns the child's program, which lies beside this one or on the PATH.
func openProgram() (*os.File, error) {
	if own, err := os.Executable(); err == nil {
		if program, err := os.Open(filepath.Join(filepath.Dir(own), programName)); err == nil {
			return program, nil
		}
	}
	path, err := exec.LookPath(programName)
	if err != nil {
		return nil, fmt.Errorf("this build of dlnode needs the program %s for GPUs; %s", programName, howToInstall)
	}
	return os.Open(path)
}
