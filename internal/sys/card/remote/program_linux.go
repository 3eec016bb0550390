package remote

import (
	"compress/gzip"
	_ "embed" // for the child
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	programName  = "dlnode-card"
	howToInstall = "in the source of this release, run `go install ./cmd/dlnode-card`, " +
		"or use the program of `make build`, which contains it"
)

// embedded is the child's program, compressed. It is empty unless cmd/internal/build has compiled dlnode.
//
//go:embed dlnode-card.gz
var embedded string

// openProgram returns the child's program: the embedded one, or else one that lies beside this one or on the PATH.
func openProgram() (*os.File, error) {
	if embedded != "" {
		program, err := unpack(embedded)
		if err != nil {
			return nil, fmt.Errorf("unpacking %s: %w", programName, err)
		}
		return program, nil
	}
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

// unpack returns a file in memory, so that no writable directory is needed from which programs may run.
func unpack(compressed string) (*os.File, error) {
	content, err := gzip.NewReader(strings.NewReader(compressed))
	if err != nil {
		return nil, err
	}
	descriptor, err := unix.MemfdCreate(programName, unix.MFD_CLOEXEC|unix.MFD_EXEC)
	if errors.Is(err, unix.EINVAL) { // before Linux 6.3, all such files are executable
		descriptor, err = unix.MemfdCreate(programName, unix.MFD_CLOEXEC)
	}
	if errors.Is(err, unix.EACCES) {
		return nil, errors.New("this system runs no programs from memory; set the sysctl vm.memfd_noexec to 1")
	} else if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	file := os.NewFile(uintptr(descriptor), programName)
	if _, err := io.Copy(file, content); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}
