package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// source is a checkout of dlnode.
type source struct {
	root    string
	version string    // as scripts/version.sh prints it
	time    time.Time // of the commit, or SOURCE_DATE_EPOCH
	goes    string    // release of Go
}

func openSource(root string) (*source, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	s := &source{root: root}
	if s.version, err = s.output(nil, "scripts/version.sh"); err != nil {
		return nil, err
	}
	if s.version == "unknown" {
		return nil, fmt.Errorf("%s is not a git checkout; cannot determine the version", root)
	}
	epoch := os.Getenv("SOURCE_DATE_EPOCH")
	if epoch == "" {
		if epoch, err = s.output(nil, "git", "log", "-1", "--format=%ct"); err != nil {
			return nil, err
		}
	}
	seconds, err := strconv.ParseInt(epoch, 10, 64)
	if err != nil {
		return nil, fmt.Errorf("SOURCE_DATE_EPOCH: %w", err)
	}
	s.time = time.Unix(seconds, 0).UTC()
	s.goes, err = s.output(nil, "go", "env", "GOVERSION")
	return s, err
}

// output runs a program in the checkout and returns what it prints.
func (s *source) output(env []string, name string, args ...string) (string, error) {
	c := exec.Command(name, args...)
	if strings.Contains(name, "/") && !filepath.IsAbs(name) {
		c = exec.Command(filepath.Join(s.root, name), args...)
	}
	var out, msg bytes.Buffer
	c.Dir, c.Stdout, c.Stderr = s.root, &out, &msg
	c.Env = append(os.Environ(), env...)
	if err := c.Run(); err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, &msg)
	}
	return strings.TrimSpace(out.String()), nil
}

// program is the binary for one platform.
type program struct {
	os, arch string
	path     string
	files    []file // the binary and the licences of what is in it
}

func (p program) platform() string { return p.os + "/" + p.arch }

// build compiles dlnode. Every setting that changes the bytes is set here, whatever the environment says.
func (s *source) build(platform, tmp string) (program, error) {
	system, arch, ok := strings.Cut(platform, "/")
	if !ok {
		return program{}, fmt.Errorf("platform %q is not allowed (want GOOS/GOARCH)", platform)
	}
	name := "dlnode"
	if system == "windows" {
		name += ".exe"
	}
	p := program{os: system, arch: arch, path: filepath.Join(tmp, system+"-"+arch, name)}
	env := []string{
		"GOOS=", "GOARCH=", "GOAMD64=v1", "GOARM64=v8.0", "CGO_ENABLED=0", "GOFLAGS=", "GOEXPERIMENT=", "GOFIPS140=off",
	}
	// The linker's -w would discard the debug information.
	flags := []string{"-trimpath", "-buildvcs=false", "-tags=grpcnotrace", "-gcflags=all=-dwarf=false"}
	builder := []string{"./cmd/internal/build", "-platform", platform, "-o", p.path, "--"}
	link := []string{"-ldflags=-s -w -X main.version=" + s.version}
	_, err := s.output(env, "go", slices.Concat([]string{"run"}, flags, builder, flags, link)...)
	if err != nil {
		return p, err
	}
	binary, err := os.ReadFile(p.path)
	if err != nil {
		return p, err
	}
	packages := []string{"./cmd/dlnode"}
	if system == "linux" {
		packages = append(packages, "./cmd/dlnode-card")
	}
	licences, err := s.licences(append(env, "GOOS="+system, "GOARCH="+arch), packages)
	p.files = []file{{name, 0o755, binary}, {"LICENSES-OF-LIBRARIES", 0o644, licences}}
	return p, err
}

// generated are files that are the same for all platforms.
type generated struct {
	manual, completions, units, texts []file
}

// archived returns the files that the archive for a system has: Windows reads no manual pages, and only Linux has systemd.
func (g generated) archived(system string) []file {
	all := slices.Clone(g.texts)
	if system != "windows" {
		all = slices.Concat(all, inFolder("man/", g.manual), inFolder("completions/", g.completions))
	}
	if system == "linux" {
		all = append(all, inFolder("systemd/", g.units)...)
	}
	return all
}

// generate lets the program for this machine write its manual and its completions.
func (s *source) generate(tmp string) (g generated, err error) {
	here, err := s.build(runtime.GOOS+"/"+runtime.GOARCH, tmp)
	if err != nil {
		return g, err
	}
	dir := filepath.Join(tmp, "manual")
	if _, err := s.output(nil, here.path, "manual", dir); err != nil {
		return g, err
	}
	if g.manual, err = readFiles(dir); err != nil {
		return g, err
	}
	for shell, name := range map[string]string{"bash": "dlnode.bash", "fish": "dlnode.fish", "zsh": "_dlnode"} {
		text, err := s.output(nil, here.path, "completion", shell)
		if err != nil {
			return g, err
		}
		g.completions = append(g.completions, file{name, 0o644, []byte(text + "\n")})
	}
	sortFiles(g.completions)
	if g.units, err = readFiles(filepath.Join(s.root, "deploy/systemd")); err != nil {
		return g, err
	}
	license, err := os.ReadFile(filepath.Join(s.root, "LICENSE"))
	g.texts = []file{{"LICENSE", 0o644, license}}
	return g, err
}
