// Package rendezvous makes one cluster of the nodes that share a run directory.
//
//	RUN/node-7/           the journal of the seventh node that has ever entered
//	RUN/.nodes/           readable only by its owner
//	    secret            of the cluster
//	    run.json          the label of the cluster, and its job file
//	    7                 the entry of a running node: a heartbeat counter, and its gossip address
//	    prepared, ended   the number of the last node that need not wait for this stage
//
// The live node with the lowest number is the leader. It does what is needed only once, such as downloading, while the others wait. A node
// takes another for dead if that one's entry stays the same for ten of its own heartbeats.
//
// Nothing here locks a file or compares times. The file system only has to create names exclusively and rename them atomically. A slow node
// may be taken for dead, so there may be two leaders for a while. They repeat each other's work, with the same result.
package rendezvous

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

const (
	secretName = "secret"
	runName    = "run.json"
)

// Dir is a shared run directory.
type Dir struct {
	Path    string `json:"-"`
	Label   string `json:"label"`    // random, so that a stale address never leads into another cluster
	JobFile string `json:"job_file"` // of the node that has created it
}

// Exists reports whether nodes have shared a run directory.
func Exists(run string) bool { return files.Exists(rundir.Dir(run).Rendezvous()) }

// Open opens a shared run directory. The first caller creates it with its job file and its secret.
func Open(run, jobFile string, secret []byte) (Dir, error) {
	if !Exists(run) {
		if err := create(run, jobFile, secret); err != nil && !Exists(run) { // otherwise another node was faster
			return Dir{}, fmt.Errorf("shared run directory: %w", err)
		}
	}
	d, err := files.ReadJSON[Dir](filepath.Join(rundir.Dir(run).Rendezvous(), runName))
	if err != nil {
		return Dir{}, fmt.Errorf("shared run directory: %w", err)
	}
	d.Path = run
	return d, nil
}

// create relies on the failure of a rename onto a directory that has files.
func create(run, jobFile string, secret []byte) (err error) {
	if err := files.MkdirPrivate(run); err != nil {
		return err
	}
	temp, err := os.MkdirTemp(run, filepath.Base(rundir.Dir(run).Rendezvous())+"-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, files.RemoveAll(temp)) }()
	if err := files.ReplaceAs(filepath.Join(temp, secretName), secret, 0o600, -1); err != nil {
		return err
	}
	if err := files.WriteJSON(filepath.Join(temp, runName), Dir{Label: rand.Text(), JobFile: jobFile}); err != nil {
		return err
	}
	return files.Rename(temp, rundir.Dir(run).Rendezvous())
}

// SecretFile returns the file with the secret of a shared run directory. It fails if another user may know that secret.
func SecretFile(run string) (string, error) {
	dir := rundir.Dir(run).Rendezvous()
	file := filepath.Join(dir, secretName)
	for _, path := range []string{dir, file} {
		if err := files.CheckPrivate(path); err != nil {
			return "", fmt.Errorf("the run directory cannot protect the cluster secret: %w", err)
		}
	}
	return file, nil
}

func (d Dir) file(name string) string { return filepath.Join(rundir.Dir(d.Path).Rendezvous(), name) }

func (d Dir) entry(number int) string { return d.file(strconv.Itoa(number)) }

// entries returns the numbers of the nodes that have an entry, in ascending order.
func (d Dir) entries() ([]int, error) { return numbered(d.file(""), "") }

// numbered returns the numbers that follow a prefix in the names of a directory, in ascending order.
func numbered(dir, prefix string) (numbers []int, err error) {
	all, err := os.ReadDir(dir)
	for _, e := range all {
		digits, ok := strings.CutPrefix(e.Name(), prefix)
		if n, err := strconv.Atoi(digits); ok && err == nil {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers, err
}

// maxSeeds limits the entries that each node reads. All nodes choose the oldest, so they still meet.
const maxSeeds = 8

// Seeds returns the gossip addresses of some nodes, which may have died. It skips what it cannot read, since gossip asks again.
func (d Dir) Seeds() (addrs []string) {
	numbers, _ := d.entries()
	for _, number := range numbers {
		text, _ := files.ReadStored(d.entry(number), files.MaxText)
		if fields := strings.Fields(string(text)); len(fields) == 2 {
			addrs = append(addrs, fields[1])
		}
		if len(addrs) == maxSeeds {
			break
		}
	}
	return addrs
}

// A Stage is work that the leader does for all nodes.
type Stage string

// The stages.
const (
	Prepared Stage = "prepared" // the job is written, the data is decoded, and the initial state is stored
	Ended    Stage = "ended"    // the result is reported
)

// released returns the number of the last node for which a stage is complete, or 0 if that is unknown. Later nodes can't rely on it: they
// may have a different job.
func (d Dir) released(s Stage) int {
	number, _ := files.ReadJSON[int](d.file(string(s))) // the leader replaces a file that can't be read
	return number
}
