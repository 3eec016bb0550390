package dataset

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/dlnode/dlnode/internal/data/decoded"
	"github.com/dlnode/dlnode/internal/data/parts"
	"github.com/dlnode/dlnode/internal/data/source"
)

// Env holds the settings for opening a dataset that do not affect which data a spec refers to. The zero value uses the user's
// cache directory, allows downloads and does not log.
type Env struct {
	CacheDir  string                               // downloads go to CacheDir/NAME, decoded data to CacheDir/decoded; empty means DefaultCacheDir()
	Dir       string                               // base directory of relative paths in a Spec; empty means the working directory
	Packed    string                               // directory or URL of packed data to read instead of the files of a Spec
	Peers     Source                               // nodes to read the data from, instead of any other source; requires KeepDir and KeepBytes
	Buckets   func(address string) (Source, error) // opens data in object storage, such as s3://bucket/data; nil rejects such addresses
	KeepDir   string                               // cache directory for blocks from a web server or from Peers, private to this process
	KeepBytes int64                                // size limit of KeepDir; 0 caches all blocks in CacheDir, which processes may share
	Offline   bool                                 // use only the cache, not the go command or the network
	Mirrors   []string                             // base URLs, such as https://host/dir/, that replace the dataset's own mirrors
	Numerics  int                                  // numerics version that selects the rules for reading files, as in a job; 0 means the newest
	Target    string                               // type of the job's loss: "number" (regression), "class" (classification), or "" if unknown
	Targets   map[string]string                    // Target for each target column, if the job has several outputs; names are matched by SameColumn
	Fitted    *Preprocessing                       // preprocessing of a trained model, to apply instead of fitting one; parts that it lacks, such as classes, are fitted; packed data, Peers and data of another kind ignore it
	Progress  func(Progress)                       // called during downloading and decoding, on the goroutine doing the work; may be nil
	Log       *slog.Logger                         // nil discards log messages

	// Validation is the fraction that the job holds out for validation. A table that is read in place draws these
	// samples from all over its parts, and [HeldOut] counts them. Other data ignores it.
	Validation float64
	// Parts binds a table that is read in place to the parts that a run began with, as its checkpoints list them.
	// It also spares reading the sample again. nil takes the parts that are there. Other data ignores it.
	Parts []byte
	// TableAt is the address of a table that is read in place. With Peers, only the description of the table comes from
	// them, and its rows are read from there. Other data ignores it.
	TableAt string
	// LiteralArrays accepts the targets of arrays as Keras does, even if they look like missing-value markers.
	LiteralArrays bool

	kept    *source.Kept // the files that detection has parsed; may be nil
	sampled *parts.Kept  // the row groups that it has downloaded; may be nil

	bufferBytes int                                        // for tests: size in bytes of the buffer of encoded rows
	freeSpace   func(dir string) (bytes int64, known bool) // for tests: replaces disk.Free

	sampleRows  int // for tests: the size of the sample of a table that is read in place; 0 means the real size
	inPlaceRows int // for tests: replaces the constant inPlaceRows, unless it is 0
}

// Progress reports the progress of work on a file or dataset.
//
// "reading" encloses the other steps of opening or detecting data, not all of which can be counted. It is reported
// twice, as 0 of 1 and as 1 of 1, even if the data is cached. These pairs may be nested.
//
// "reserving" is reported once before a gigabyte or more is written, with the directory as File and the bytes as Total.
type Progress struct {
	Doing  string // "fetching" (downloading) a file; "reading", "decoding", "packing" or "checking" a dataset
	Source string // where the file is downloaded from; empty otherwise
	File   string // name of the file, or of the dataset
	Done   int64  // bytes received or checked, or samples decoded or packed
	Total  int64  // size of the file, or number of samples
}

// reading reports that some data is being read, until done is called.
func (e Env) reading(name string) (done func()) {
	e.report(Progress{Doing: "reading", File: name, Total: 1})
	return func() { e.report(Progress{Doing: "reading", File: name, Done: 1, Total: 1}) }
}

// cache returns the cache directory.
func (e Env) cache() (string, error) {
	if e.CacheDir != "" {
		return e.CacheDir, nil
	}
	return DefaultCacheDir()
}

// decodedDir returns the directory for decoded datasets and temporary files.
func (e Env) decodedDir() (string, error) {
	cache, err := e.cache()
	if err != nil {
		return "", err
	}
	return decoded.Dir(cache), nil
}

func (e Env) report(p Progress) {
	if e.Progress != nil {
		e.Progress(p)
	}
}

func (e Env) log() *slog.Logger {
	if e.Log == nil {
		return slog.New(slog.DiscardHandler)
	}
	return e.Log
}

// at resolves a path of a spec.
func (e Env) at(path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(e.Dir, path)
}

// DefaultCacheDir returns the dlnode subdirectory of the user's cache directory.
func DefaultCacheDir() (string, error) {
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("dataset: no cache directory: %w", err)
	}
	return filepath.Join(dir, "dlnode"), nil
}
