package main

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/examples"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

var (
	extensions       = regexp.MustCompile(`(?i)(\.tar)?\.[a-z]\w*(\.gz)?$`)
	notInNames       = regexp.MustCompile(`^[^\pL\pN]+|[^\pL\pM\pN._-]+`)
	notInFormerNames = regexp.MustCompile(`[^A-Za-z0-9._-]+`)
)

// runName derives the name of a run from a path: that of the folder, or of the file without its extension. A name that would be empty or
// too long ends in a checksum, so that it has a run directory of its own.
func runName(path string) string {
	const longest, kept = 64, 48 // characters
	base := baseName(path)
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		base = extensions.ReplaceAllString(base, "")
	}
	name := []rune(strings.Trim(notInNames.ReplaceAllString(base, "-"), "-._"))
	switch {
	case len(name) == 0:
		return withChecksum("job", base)
	case len(name) > longest:
		return withChecksum(string(name[:kept]), base)
	}
	return string(name)
}

// formerRunName returns the name under which earlier releases stored the job and the run for a path. It ends at the first dot.
func formerRunName(path string) string {
	base, _, _ := strings.Cut(baseName(path), ".")
	name := strings.Trim(notInFormerNames.ReplaceAllString(base, "-"), "-._")
	if name == "" {
		return withChecksum("job", base)
	}
	return name[:min(len(name), 64)]
}

func baseName(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	return filepath.Base(path)
}

func withChecksum(name, of string) string {
	return fmt.Sprintf("%s-%04x", name, crc32.ChecksumIEEE([]byte(of))&0xffff)
}

// defaultRunDir returns the run directory of a job, which is named after the job or else after its file.
func defaultRunDir(j *job.Job, file string) string {
	if slices.Contains(j.Given(), "name") {
		return filepath.Join(runsDir, j.Name)
	}
	dir, former := filepath.Join(runsDir, runName(file)), filepath.Join(runsDir, formerRunName(file))
	startedBy, err := os.ReadFile(filepath.Join(former, locate.JobPointerName))
	if err == nil && !files.Exists(dir) && filepath.Base(strings.TrimSpace(string(startedBy))) == filepath.Base(file) {
		return former
	}
	return dir
}

// places returns the default run directory and the job file for the command's argument. Both are the same before and after the job is written.
func (cmd *trainCommand) places(arg string) (dir, file string) {
	file = arg
	if !isJobFile(arg) {
		file = cmd.jobPath()
	}
	if j, err := job.Load(file); err == nil {
		return defaultRunDir(j, file), file
	}
	if !files.Exists(arg) && slices.ContainsFunc(examples.All(), func(e examples.Example) bool { return e.Name == arg }) {
		return filepath.Join(runsDir, arg), file // an example keeps its name
	}
	return filepath.Join(runsDir, runName(cmp.Or(cmd.init.output, arg))), file
}

// unusedJobFile returns a name for a job file such that neither the file nor its run directory exists.
func unusedJobFile(name string) string {
	for i := 2; ; i++ {
		next := startup.Numbered(name, i)
		_, noFile := os.Stat(next + ".yaml")
		if _, noRun := os.Stat(filepath.Join(runsDir, next)); noFile != nil && noRun != nil {
			return next + ".yaml"
		}
	}
}
