package rundir

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// Parent holds the default directories of all commands.
const Parent = "runs"

// ForJob returns the directory of a job that has a name. Unless its nodes share it, dlnode run adds a [Dir.Node] for each.
func ForJob(name string) Dir { return Dir(filepath.Join(Parent, name)) }

// ForJobFile returns the directory in which dlnode train runs a job without a name.
func ForJobFile(file string) Dir {
	dir, former := ForJob(Name(file)), ForJob(FormerName(file))
	if !files.Exists(string(dir)) && filepath.Base(former.StartedBy()) == filepath.Base(file) {
		return former
	}
	return dir
}

// ForArrayTask returns the directory of one job of a Slurm array, whose jobs would otherwise all use d.
func (d Dir) ForArrayTask(index string) Dir { return d + "_" + Dir(index) }

// ForLaunch returns a directory for dlnode launch that does not exist yet.
func ForLaunch(job string, now time.Time) Dir {
	return Dir(Unused(string(ForJob(job + now.Format("-20060102-150405")))))
}

// ForSearch returns the directory of a search, whose name may be empty. has reports whether a directory holds this search.
func ForSearch(name, file string, has func(Search) bool) Search {
	named := func(name string) Search { return Search(ForJob(name + "-tune")) }
	dir := named(cmp.Or(name, Name(file)))
	if name != "" || files.Exists(string(dir)) {
		return dir
	}
	for _, former := range []Search{named(FormerName(file)), named("job")} {
		if has(former) {
			return former
		}
	}
	return dir
}

// Joins is the directory of dlnode join, by default [Parent].
type Joins Dir

// Run returns the directory of a joined run. Each node of this machine has a [Dir.Node] in it.
func (j Joins) Run(job string, fingerprint [32]byte) Dir {
	return Dir(j).Node(fmt.Sprintf("%s-%x", job, fingerprint[:4]))
}

// Record returns the file that describes the unfinished run that was joined at an address.
func (j Joins) Record(addr string) string {
	return Dir(j).path("joined-" + url.QueryEscape(addr) + ".json")
}

// Bases returns the directory that keeps pretrained weights for later runs.
func (j Joins) Bases() string { return Dir(j).path(".base") }

// Numbered appends a number to the i-th of several equal names or paths. The first stays unchanged.
func Numbered(name string, i int) string {
	if i == 1 {
		return name
	}
	return fmt.Sprintf("%s-%d", name, i)
}

// Unused returns the first of PATH, PATH-2, ... that does not exist.
func Unused(path string) string {
	for i := 1; ; i++ {
		if next := Numbered(path, i); !files.Exists(next) {
			return next
		}
	}
}

// Beside returns an unused directory next to d, whose name is that of d with a suffix.
func (d Dir) Beside(suffix string) string { return Unused(filepath.Clean(string(d)) + suffix) }

// NextJobFile returns a name for the successor to a job file, such that neither the file nor its run directory exists.
func NextJobFile(file string) string {
	for i := 2; ; i++ {
		next := Numbered(Name(file), i)
		if !files.Exists(next+".yaml") && !files.Exists(string(ForJob(next))) {
			return next + ".yaml"
		}
	}
}

// NewestCheckpoints returns the run in [Parent] with the most recent checkpoint, and the directory
// checkpoints/FINGERPRINT that contains it. Both are "" if no run has a checkpoint.
func NewestCheckpoints() (Dir, string) {
	return newest(func(d Dir) string { return filepath.Join(d.Checkpoints(), "*") })
}

// NewestRunning returns the latest run in [Parent] that is in progress, or "".
func NewestRunning() Dir {
	d, _ := newest(Dir.Roster, Dir.Machines)
	return d
}

// newest returns the most recently modified path that matches any of the patterns, and its run.
func newest(patterns ...func(Dir) string) (run Dir, path string) {
	var at time.Time
	for depth, runs := range []Dir{ForJob("*"), ForJob("*").Node("*")} {
		var found []string
		for _, pattern := range patterns {
			matches, _ := filepath.Glob(pattern(runs)) // it fails only for a malformed pattern
			found = append(found, matches...)
		}
		for _, match := range found {
			if info, err := os.Stat(match); err == nil && info.ModTime().After(at) {
				parts := strings.Split(match, string(filepath.Separator))
				run, path, at = Dir(filepath.Join(parts[:depth+2]...)), match, info.ModTime()
			}
		}
	}
	return run, path
}

var (
	extensions       = regexp.MustCompile(`(?i)(\.tar)?\.[a-z]\w*(\.gz)?$`)
	notInNames       = regexp.MustCompile(`^[^\pL\pN]+|[^\pL\pM\pN._-]+`)
	notInFormerNames = regexp.MustCompile(`[^A-Za-z0-9._-]+`)
)

// Name derives the name of a run from a path: that of the folder, or of the file without its extension. A name that would be empty or
// too long ends in a checksum, so that it has a run directory of its own.
func Name(path string) string {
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

// FormerName returns the name under which earlier releases stored the job and the run for a path. It ends at the first dot.
func FormerName(path string) string {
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
