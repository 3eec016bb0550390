package builds

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// The packages in a checkout: the program, its child for GPUs, and the command that compiles both into one file.
const (
	mainPackage    = "./cmd/dlnode"
	childPackage   = "./cmd/dlnode-card"
	builderPackage = "./cmd/internal/build"
)

// The reasons why the running program cannot be compiled again. Each continues a sentence.
var (
	errNoGo     = errors.New("the command go is not on the PATH")
	errNoSource = errors.New("the source of this program is not here")
	errEdited   = errors.New("the source has changed")
)

// source returns the checkout from which the running program was built: the one that contains the program, or else the
// one that contains the working directory. With errEdited, it also returns a checkout.
func (f *Finder) source(ctx context.Context, own *Build) (checkout string, err error) {
	if _, err := exec.LookPath("go"); err != nil {
		return "", errNoGo
	}
	home := checkoutAbove(filepath.Dir(own.path))
	err = errNoSource
	if home != "" {
		err = f.compare(ctx, home, own.modified)
	}
	work := checkoutAbove(f.workDir)
	mayBeInWork := err != nil && work != "" && work != home && commitOf(f.release) != ""
	if mayBeInWork && f.compare(ctx, work, time.Time{}) == nil {
		return work, nil
	}
	return home, err
}

// compare fails unless a checkout has the source of the running program. If the release names a commit, git decides for
// the files that it tracks. All others must be older than built, which is zero if the program was built elsewhere.
func (f *Finder) compare(ctx context.Context, checkout string, built time.Time) error {
	in, err := listInputs(ctx, checkout)
	if err != nil {
		return err
	}
	byTime := slices.Concat(in.files, in.dirs) // removing a file changes the time of its directory
	if commit := commitOf(f.release); commit != "" {
		changed, ok := gitPaths(ctx, checkout, "diff", "-z", "--name-only", "--no-renames", "--relative", commit, "--")
		untracked, listed := gitPaths(ctx, checkout, "ls-files", "-z", "--others", "--exclude-standard")
		if !ok || !listed {
			return errNoSource
		}
		if slices.ContainsFunc(changed, in.include) {
			return errEdited
		}
		byTime = slices.DeleteFunc(untracked, func(name string) bool { return !in.include(name) })
	}
	for _, name := range byTime {
		if info, err := os.Stat(filepath.Join(checkout, name)); err != nil || info.ModTime().After(built) {
			return errEdited
		}
	}
	return nil
}

// checkoutAbove returns the root of the checkout of dlnode that contains a directory, or "".
func checkoutAbove(dir string) string {
	dir, err := filepath.Abs(dir)
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		text, _ := os.ReadFile(filepath.Join(dir, "go.mod")) // most directories have none
		if moduleLine.Match(text) {
			return dir
		}
	}
	return ""
}

var (
	moduleLine = regexp.MustCompile(`(?m)^module ` + regexp.QuoteMeta(module) + `\r?$`)

	// These match what scripts/version.sh and the go command call a commit without edits, and a tag.
	commitRelease = regexp.MustCompile(`(?:\.g|\d{14}-)([0-9a-f]{10,})$`)
	tagRelease    = regexp.MustCompile(`^v?(\d+\.\d+\.\d+(?:-[\w.]+)?)$`)
)

// commitOf returns the commit or the tag of a release, or "" if the release does not name one state of the source.
func commitOf(release string) string {
	if m := commitRelease.FindStringSubmatch(release); m != nil {
		return m[1]
	}
	if m := tagRelease.FindStringSubmatch(release); m != nil {
		return "v" + m[1]
	}
	return ""
}

// gitPaths returns the paths that a command of git prints with -z. It fails without git, a clone or the commit.
func gitPaths(ctx context.Context, checkout string, args ...string) (paths []string, ok bool) {
	out, err := exec.CommandContext(ctx, "git", append([]string{"-C", checkout}, args...)...).Output()
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == 0 }), err == nil
}

// inputs are the files that go into the program on any platform, and the directories of their packages. The paths are
// relative to the checkout, and have slashes.
type inputs struct{ files, dirs []string }

// include reports whether a file goes into the program, or would if it had not been removed.
func (in inputs) include(name string) bool {
	isCode := (path.Ext(name) == ".go" || path.Ext(name) == ".s") && !strings.HasSuffix(name, "_test.go")
	return slices.Contains(in.files, name) || isCode && slices.Contains(in.dirs, path.Dir(name))
}

// inputsFormat makes "go list" print the import path and then the files of each package in the checkout.
const inputsFormat = `{{define "files"}}{{range .}}{{println .}}{{end}}{{end}}` +
	`{{if and .Module (eq .Module.Path "` + module + `")}}{{println .ImportPath}}` +
	`{{template "files" .GoFiles}}{{template "files" .SFiles}}{{template "files" .EmbedFiles}}` +
	`{{template "files" .IgnoredGoFiles}}{{template "files" .IgnoredOtherFiles}}{{end}}`

func listInputs(ctx context.Context, checkout string) (inputs, error) {
	list := exec.CommandContext(ctx,
		"go", "list", "-buildvcs=false", "-deps", "-f", inputsFormat, mainPackage, childPackage)
	list.Dir, list.Env = checkout, append(list.Environ(), "GOOS=linux") // no other system has the child
	var complaint strings.Builder
	list.Stderr = &complaint
	out, err := list.Output()
	if err != nil {
		return inputs{}, fmt.Errorf("go cannot list the source in %s (%w: %s)",
			checkout, err, strings.TrimSpace(complaint.String()))
	}
	in := inputs{files: []string{"go.mod"}}
	var dir string
	for line := range strings.Lines(string(out)) {
		name := strings.TrimSuffix(line, "\n")
		if below, isPackage := strings.CutPrefix(name, module); isPackage {
			dir = path.Join(".", below)
			in.dirs = append(in.dirs, dir)
		} else if name != "" && !strings.HasSuffix(name, "_test.go") {
			in.files = append(in.files, path.Join(dir, name))
		}
	}
	return in, nil
}
