package outbox

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"regexp"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Results is the directory with the large results of batches, which report.BatchLog names. Each member writes them.
// The reader deletes a file once it has read it, and computes the batch again if the file is missing or corrupt.
type Results string

// ResultsIn returns the results that belong to a directory of checkpoints.
func ResultsIn(checkpoints string) Results {
	return Results(filepath.Join(rundir.EpochStates(checkpoints), "results"))
}

// ResultsName returns the name of a file: the state version after its batch, and its CRC-32. Names sort by version.
func ResultsName(version uint64, results []byte) string {
	return fmt.Sprintf("%016d-%08x", version, crc32.ChecksumIEEE(results))
}

var resultsName = regexp.MustCompile(`^[0-9]{16}-[0-9a-f]{8}$`)

// Path returns the path of a file, given a name that may come from another machine.
func (r Results) Path(name string) (string, error) {
	if !resultsName.MatchString(name) {
		return "", fmt.Errorf("%.40q is no name of a file with results", name)
	}
	return filepath.Join(string(r), name), nil
}

// Put writes a file, unless another node has. It appears whole, but may not outlast a power failure.
func (r Results) Put(name string, content io.Reader) (err error) {
	path, err := r.Path(name)
	if err != nil || files.Exists(path) {
		return err
	}
	if err := os.MkdirAll(string(r), 0o777); err != nil {
		return err
	}
	temp, release, err := files.Temp(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, release()) }()
	f, err := files.OpenStoredFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	return files.Rename(temp, path)
}

// DropThrough deletes the files up to a name, and that one.
func (r Results) DropThrough(last string) error {
	entries, err := os.ReadDir(string(r))
	failures := []error{files.IgnoreMissing(err)}
	for _, e := range entries {
		if resultsName.MatchString(e.Name()) && e.Name() <= last {
			failures = append(failures, files.IgnoreMissing(files.Remove(filepath.Join(string(r), e.Name()))))
		}
	}
	return errors.Join(failures...)
}
