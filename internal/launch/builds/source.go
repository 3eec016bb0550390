package builds

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// mainPackage is the program's package in a checkout.
const mainPackage = "./cmd/dlnode"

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
	for _, checkout := range []string{home, checkoutAbove(f.workDir)} {
		if checkout != "" && isAtCommit(ctx, checkout, commitOf(f.release)) {
			return checkout, nil
		}
	}
	if home == "" {
		return "", errNoSource
	}
	inputs, err := listInputs(ctx, home)
	if err != nil {
		return "", err
	}
	for _, input := range inputs { // as make decides it
		if info, err := os.Stat(input); err != nil || info.ModTime().After(own.modified) {
			return home, errEdited
		}
	}
	return home, nil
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

// isAtCommit reports whether git confirms that the files of a checkout are those of a commit, which may be "".
func isAtCommit(ctx context.Context, checkout, commit string) bool {
	return commit != "" && exec.CommandContext(ctx, "git", "-C", checkout, "diff", "--quiet", commit, "--").Run() == nil
}

// inputsFormat makes "go list" print the files of the checkout that go into a package, on any platform.
const inputsFormat = `{{define "files"}}{{range .}}{{println .}}{{end}}{{end}}` +
	`{{if and .Module .Module.Main}}{{println .Dir}}` +
	`{{template "files" .GoFiles}}{{template "files" .SFiles}}{{template "files" .EmbedFiles}}` +
	`{{template "files" .IgnoredGoFiles}}{{template "files" .IgnoredOtherFiles}}{{end}}`

// listInputs returns the paths of the files in a checkout that go into the program.
func listInputs(ctx context.Context, checkout string) ([]string, error) {
	list := exec.CommandContext(ctx, "go", "list", "-buildvcs=false", "-deps", "-f", inputsFormat, mainPackage)
	list.Dir = checkout
	var complaint strings.Builder
	list.Stderr = &complaint
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go cannot list the source in %s (%w: %s)", checkout, err, strings.TrimSpace(complaint.String()))
	}
	inputs := []string{filepath.Join(checkout, "go.mod")}
	var dir string
	for line := range strings.Lines(string(out)) {
		if name := strings.TrimSuffix(line, "\n"); filepath.IsAbs(name) {
			dir = name
		} else if !strings.HasSuffix(name, "_test.go") {
			inputs = append(inputs, filepath.Join(dir, name))
		}
	}
	return inputs, nil
}
