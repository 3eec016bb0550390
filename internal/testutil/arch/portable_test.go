package arch

import (
	"bytes"
	"go/build"
	"go/token"
	"io"
	"path"
	"slices"
	"strings"
	"testing"
)

// mayKnowTheSystem lists internal/sys, the child for GPUs with the command that embeds it, and the code that tests the
// product or simulates faults.
var mayKnowTheSystem = []string{
	"internal/sys/", "cmd/dlnode-card/", "cmd/internal/build/", "internal/testutil/", "internal/tests/",
}

// portableErrors lists the names of package syscall that other code may use: Go maps ENOTDIR to the error of Windows, and the last three
// stand for conditions that only Unix has.
var portableErrors = strings.Fields("Errno ENOTDIR EXDEV EROFS EINVAL")

func TestOnlySysKnowsTheOperatingSystem(t *testing.T) {
	for _, s := range sources(t) {
		report(t, systemProblems(s))
	}
}

func TestEachDependenceOnTheSystemIsReported(t *testing.T) {
	for file, text := range map[string]string{
		"nn/x_linux.go": "package x",
		"nn/tag.go":     "//go:build !unix\n\npackage x",
		"nn/import.go":  `package x; import _ "golang.org/x/sys/windows"`,
		"nn/goos.go":    `package x; import "runtime"; const x = runtime.GOOS`,
		"nn/socket.go":  `package x; import "syscall"; const x = syscall.ECONNREFUSED`,
		"nn/rename.go":  `package x; import "os"; var x = os.Rename`,
	} {
		if s, err := parse(file, []byte(text)); err != nil || len(systemProblems(s)) != 1 {
			t.Errorf("%s is not reported once (%v)", file, err)
		}
	}
}

// systemProblems checks that a file means the same on every operating system.
func systemProblems(s source) (bad []string) {
	if s.test || matchAny(mayKnowTheSystem, s.path) {
		return nil
	}
	add := func(pos token.Pos, what string) {
		bad = append(bad, s.at(pos, "%s depends on the operating system: use internal/sys", what))
	}
	if onLinux := builtFor(s, "linux"); builtFor(s, "darwin") != onLinux || builtFor(s, "windows") != onLinux {
		add(s.file.Package, "whether this file is built")
	}
	s.imports(func(pos token.Pos, path string) {
		if within(path, "golang.org/x/sys") && path != "golang.org/x/sys/cpu" {
			add(pos, path)
		}
	})
	for pkg, differs := range map[string]func(name string) bool{
		"os": func(name string) bool {
			return name == "Rename" || name == "CreateTemp" || strings.HasPrefix(name, "Remove")
		},
		"runtime": func(name string) bool { return name == "GOOS" && s.path != "cmd/dlnode/cmd_version.go" }, // which only prints it
		"syscall": func(name string) bool { return !slices.Contains(portableErrors, name) },
	} {
		s.uses(pkg, func(pos token.Pos, name string) {
			if differs(name) {
				add(pos, pkg+"."+name)
			}
		})
	}
	return bad
}

// builtFor reports whether the name and the build constraint of a file admit a system.
func builtFor(s source, system string) bool {
	c := build.Default
	c.GOOS = system
	c.OpenFile = func(string) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(s.text)), nil }
	built, err := c.MatchFile(path.Split(s.path))
	if err != nil {
		panic("arch: " + err.Error())
	}
	return built
}
