package dispatch

import (
	"crypto/sha256"
	"debug/buildinfo"
	"fmt"
	"os"
	"runtime/debug"

	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A program is a build of dlnode on this machine.
type program struct {
	path string
	name string // the name of its directory on a host, unique to the build
	size int64
}

// readPrograms returns the running program and the builds at paths, by GOOS/GOARCH. The builds at paths take
// precedence.
func readPrograms(paths []string) (map[string]*program, error) {
	own, err := os.Executable()
	if err != nil {
		return nil, err
	}
	all := map[string]*program{}
	for _, path := range append([]string{own}, paths...) {
		system, err := systemOfProgram(path)
		if err != nil {
			return nil, err
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		all[system] = &program{path: path, name: fmt.Sprintf("%.8x", sha256.Sum256(text)), size: int64(len(text))}
	}
	return all, nil
}

// systemOfProgram returns the GOOS/GOARCH of a build of dlnode.
func systemOfProgram(path string) (string, error) {
	info, err := buildinfo.ReadFile(path)
	if !files.Exists(path) {
		return "", run.Invalid("--program: %s does not exist", path)
	}
	if err != nil {
		return "", run.Invalid("--program: %w (want the program dlnode itself, not an archive)", err)
	}
	if own, ok := debug.ReadBuildInfo(); ok && own.Main.Path != info.Main.Path {
		return "", run.Invalid("--program: %s is not a build of dlnode", path)
	}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	return settings["GOOS"] + "/" + settings["GOARCH"], nil
}
